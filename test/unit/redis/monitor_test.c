#include "redis/waiting/monitor.h"

#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "unit/lib/beside_redis.h"

static struct client *monitor;

static void prepare(void)
{
    desk_open();
    monitor = client_open();
    client_says(monitor, "MONITOR\r\n");
    cr_assert_str_eq(client_hears(monitor), "+OK\r\n");
}

TestSuite(monitor, .init = prepare, .fini = desk_close, .timeout = 60);

/* Returns the monitor's new lines without their times and addresses. */
static const char *shown(void)
{
    static char text[1024];
    size_t size = 0;
    for (const char *line = client_hears(monitor); *line != '\0'; line = strchr(line, '\n') + 1) {
        const char *database = strchr(line, '[') + 1, *words = strstr(line, "] \"") + 1;
        cr_assert(line[0] == '+' && strspn(strchr(line, '.') + 1, "0123456789") == 6, "%s", line);
        size +=
            (size_t)snprintf(text + size, sizeof text - size, "%c%.*s;", *database, (int)strcspn(words, "\r"), words);
    }
    text[size] = '\0';
    return text;
}

Test(monitor, shows_commands_as_they_were_sent_with_their_database)
{
    client_says(client_open(), "sEt a \"\\x00\\n\\\"\\\\\\xff b\"\r\nSELECT 3\r\nEVAL x 0\r\nBLPOP l 0\r\n");
    cr_assert_str_eq(shown(), "0 \"sEt\" \"a\" \"\\x00\\n\\\"\\\\\\xff b\";3 \"SELECT\" \"3\";3 \"EVAL\" \"x\" \"0\";"
                              "3 \"BLPOP\" \"l\" \"0\";");
    cr_assert(strstr(desk_answers("CLIENT LIST ID 1\r\n"), " flags=O ") != NULL);
}

Test(monitor, shows_no_password_no_command_for_administrators_and_nothing_that_was_refused)
{
    client_says(client_open(), "AUTH secret\r\nHELLO 2 AUTH default secret\r\nCONFIG SET requirepass secret\r\n"
                               "ACL SETUSER a >secret\r\nATUH secret\r\nGET\r\nCLIENT LIST\r\n");
    cr_assert_str_eq(shown(), "0 \"AUTH\" \"(redacted)\";"
                              "0 \"HELLO\" \"(redacted)\" \"(redacted)\" \"(redacted)\" \"(redacted)\";");
    const struct text words[] = {text_from("acl"), text_from("SETUSER"), text_from("a"), text_from(">secret")};
    cr_assert(!command_word_is_secret(words, 1) && command_word_is_secret(words, 3));
    const struct text dry[] = {words[0], text_from("DRYRUN"), words[2], text_from("AUTH"), text_from("secret")};
    cr_assert(!command_word_is_secret(dry, 3) && command_word_is_secret(dry, 4));
}

Test(monitor, shows_the_commands_of_a_transaction_at_its_exec)
{
    struct client *client = client_open();
    client_says(client, "MULTI\r\nGET x\r\nDISCARD\r\nMULTI\r\nGET a\r\nAUTH secret\r\n");
    cr_assert_str_eq(shown(), "0 \"MULTI\";0 \"DISCARD\";0 \"MULTI\";");
    client_says(client, "EXEC\r\n");
    cr_assert_str_eq(shown(), "0 \"GET\" \"a\";0 \"AUTH\" \"(redacted)\";0 \"EXEC\";");
}

Test(monitor, begins_with_the_next_command_and_ends_with_reset)
{
    cr_assert_str_eq(desk_answers("ECHO a\r\nMONITOR\r\n"), "$1\r\na\r\n+OK\r\n");
    cr_assert_str_eq(shown(), "0 \"ECHO\" \"a\";");
    client_says(monitor, "RESET\r\n");
    desk_answers("PING\r\n");
    cr_assert_str_eq(client_hears(monitor), "+RESET\r\n");
}

Test(monitor, a_long_line_is_cut)
{
    static const uint8_t ZEROS[100000];
    const struct text words[] = {text_from("set"), {ZEROS, sizeof ZEROS}, text_from("b")};
    monitor_show(client_session(monitor), command_find(words[0]), words, 3);
    struct mailraft_buffer *lines = &desk_sessions()->monitor_lines;
    const char *end = " more bytes)\" \"... (1 more arguments)\"\r\n";
    cr_assert(lines->size > 65536 && lines->size < 65536 + 100);
    cr_assert_arr_eq(lines->bytes + lines->size - strlen(end), end, strlen(end));
    buffer_clear(lines);
}
