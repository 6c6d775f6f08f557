/* redis_conf_fuzz.c - reads a redis.conf. An error must name the file. What was accepted must be read as the same when
 * it is written again with quotes.
 *
 * Input: the file. */
#include "fuzz.h"

#include <limits.h>
#include <string.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "mailraftd/lone/redis_conf.h"

#define NAME "fuzz.conf"

FUZZ_MARK(accepted, "a file with a directive that is kept");
FUZZ_MARK(refused, "a file that is refused");

static void check_written(const struct given_directive *given)
{
    struct mailraft_buffer line = {.bytes = NULL};
    struct redis_conf again = {.first = NULL};
    struct mailraft_error err;
    const char *names = given->directive->names;
    buffer_print(&line, "%.*s \"", (int)strcspn(names, " "), names);
    for (const char *at = given->value; *at != '\0'; at++)
        buffer_print(&line, "\\x%02x", (unsigned char)*at);
    mailraft_buffer_put(&line, "\"", sizeof "\"");
    bool is_taken = redis_conf_read_text(&again, NAME, (const char *)line.bytes, line.size - 1, &err);
    /* In one pair of quotes, all words of a user whose name begins with > become a single password. */
    bool is_one_password = strcmp(names, "user") == 0 && given->value[0] == '>';
    assert(is_taken || strstr(err.message, "the line is longer") != NULL ||
           (is_one_password && strstr(err.message, "a password that contains a space") != NULL));
    assert(!is_taken || strcmp(again.first->value, given->value) == 0);
    redis_conf_fini(&again);
    buffer_fini(&line);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct redis_conf conf = {.file_count = INT_MAX}; /* so that `include` opens no file of this machine */
    struct mailraft_error err;
    char *text = memory_new(size + 1);
    if (size > 0)
        memcpy(text, bytes, size);
    if (redis_conf_read_text(&conf, NAME, text, size, &err)) {
        for (const struct given_directive *given = conf.first; given != NULL; given = given->next) {
            fuzz_reach(accepted);
            check_written(given);
        }
    } else {
        fuzz_reach(refused);
        assert(error_is(&err, &CONFIG_ERROR));
        assert(strncmp(err.message, NAME, strlen(NAME)) == 0);
    }
    redis_conf_fini(&conf);
    memory_free(text);
    return 0;
}
