#include "mailraftd/lone/redis_conf.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "base/notice.h"
#include "config/config_keys.h"
#include "config/text_file.h"
#include "resp/number.h"
#include "resp/resp.h"
#include "store/eviction/budgets.h"
#include "store/users/acl_user.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define BLANKS          " \t\v\f\r\n"
#define FILES_MAX       200 /* ends files that include each other */

struct conf_file {
    struct conf_file *next;
    char *text;       /* NULL: the file has not been opened yet */
    const char *rest; /* of the text */
    int line_number;  /* of the last line that was read */
    char path[];
};

/* ---- What was given ---- */

void redis_conf_fini(struct redis_conf *conf)
{
    for (struct given_directive *given; (given = conf->first) != NULL; memory_free(given))
        conf->first = given->next;
}

const struct given_directive *redis_conf_find(const struct redis_conf *conf, const char *name)
{
    const struct directive *directive = directive_find(name);
    const struct given_directive *given = conf->first;
    assert(directive != NULL);
    while (given != NULL && given->directive != directive)
        given = given->next;
    return given;
}

const char *redis_conf_value(const struct redis_conf *conf, const char *name)
{
    const struct given_directive *given = redis_conf_find(conf, name);
    return given != NULL ? given->value : directive_find(name)->usual;
}

bool redis_conf_is(const struct redis_conf *conf, const char *name, const char *value)
{
    return strcasecmp(redis_conf_value(conf, name), value) == 0;
}

bool redis_conf_path(const struct redis_conf *conf, const char *text, char path[DISK_PATH_MAX],
                     struct mailraft_error *err)
{
    const char *dir = text[0] != '/' ? redis_conf_value(conf, "dir") : NULL;
    return snprintf(path, DISK_PATH_MAX, "%s%s%s", dir != NULL ? dir : "", dir != NULL ? "/" : "", text) <
               DISK_PATH_MAX ||
           error_raise(err, &CONFIG_ERROR, "the path \"%.80s...\" is too long", text);
}

static bool adds_up(const struct directive *directive)
{
    if (strcmp(directive->names, "user") == 0)
        return true;
    return directive->usual != NULL ? strchr(directive->usual, '|') != NULL : directive->treatment == DIRECTIVE_REFUSED;
}

bool redis_conf_refuse(const struct given_directive *given, struct mailraft_error *err, const char *format, ...)
{
    char reason[MAILRAFT_ERROR_MESSAGE_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    if (given->directive->form == VALUE_SECRET || adds_up(given->directive)) /* `user` may have a password, too */
        return error_raise(err, &CONFIG_ERROR, "%s: %s", given->place, reason);
    return error_raise(err, &CONFIG_ERROR, "%s \"%.200s\": %s", given->place, given->value, reason);
}

/* ---- One directive ---- */

/* Takes over a directive, in place of an earlier one. Lines such as those of `user` add up instead, so that a later one
 * cannot hide an earlier one. */
static void keep(struct redis_conf *conf, struct given_directive *given)
{
    struct given_directive **link = &conf->first;
    while (*link != NULL && (adds_up(given->directive) || (*link)->directive != given->directive))
        link = &(*link)->next;
    given->next = *link != NULL ? (*link)->next : NULL;
    memory_free(*link);
    *link = given;
}

/* Redis splits the value of a directive with several words once more. So it takes quotes that no shell has removed. */
static bool is_quoted_nothing(struct text word)
{
    return text_equals_string(word, "\"\"") || text_equals_string(word, "''");
}

static struct given_directive *given_new(const struct directive *directive, const char *place, const struct text *words,
                                         size_t count)
{
    size_t size = 1;
    for (size_t i = 0; i < count; i++)
        size += words[i].size + 1;
    struct given_directive *given = memory_new(sizeof *given + size);
    given->directive = directive;
    snprintf(given->place, sizeof given->place, "%s", place);
    char *end = given->value;
    bool has_several = directive->form == VALUE_WORDS || directive->form == VALUE_NUMBERS;
    for (size_t i = 0; i < count; i++) {
        if (i > 0)
            *end++ = ' ';
        if (!has_several || !is_quoted_nothing(words[i]))
            end = mempcpy(end, words[i].bytes, words[i].size);
    }
    return given;
}

/* Returns whether the words of a directive include what was meant as a flag or a config, which may have a password. */
static bool has_swallowed(const char *words)
{
    const char *slash = strrchr(words, '/');
    return strstr(words, " --") != NULL || (slash != NULL && !isdigit((unsigned char)slash[1])); /* not 10.0.0.0/8 */
}

static bool check_form(const struct given_directive *given, const struct text *words, size_t count,
                       struct mailraft_error *err)
{
    enum value_form form = given->directive->form;
    int64_t number;
    for (size_t i = 0; i < count; i++) {
        if (memchr(words[i].bytes, '\0', words[i].size) != NULL)
            return error_raise(err, &CONFIG_ERROR, "%s: the value contains a null byte", given->place);
        if (strcmp(given->directive->names, "user") == 0 && text_begins(words[i], ">") && !acl_is_word(words[i]))
            return error_raise(err, &CONFIG_ERROR, "%s: write a password that contains a space as # and its SHA-256",
                               given->place);
    }
    bool is_ignored =
        given->directive->treatment == DIRECTIVE_HARMLESS || given->directive->treatment == DIRECTIVE_WARNED;
    if (form == VALUE_WORDS && is_ignored && has_swallowed(given->value))
        notice_warn("%s is ignored, including the flag or file name that appears among its values", given->place);
    if (form == VALUE_WORDS)
        return true;
    if (form == VALUE_NUMBERS) /* anything else may be a flag with a password, or a config, that would be lost */
        return given->value[strspn(given->value, "0123456789 ")] == '\0' ||
               error_raise(err, &CONFIG_ERROR, "%s: expected only numbers, or \"\"", given->place);
    if (count != 1)
        return error_raise(err, &CONFIG_ERROR, "%s: needs one value%s", given->place,
                           count == 0 ? ""
                                      : "; quote a value that contains spaces, and put comments on their own lines");
    if (form == VALUE_YES_NO && !text_is(words[0], "yes") && !text_is(words[0], "no"))
        return redis_conf_refuse(given, err, "expected yes or no");
    return form != VALUE_NUMBER || number_read(words[0], &number) ||
           redis_conf_refuse(given, err, "expected a whole number");
}

/* Lets a file be read before all others. */
static struct conf_file *push_file(struct redis_conf *conf, const char *path)
{
    struct conf_file *file = memory_new(sizeof *file + strlen(path) + 1);
    strcpy(file->path, path);
    file->next = conf->unread;
    return conf->unread = file;
}

/* Only the directive's own value may have wildcards, not the `dir` that comes before it in the path. */
static int find_matches(const char *path, size_t dir_bytes, glob_t *found)
{
    struct mailraft_buffer pattern = {.bytes = NULL};
    for (size_t i = 0; i <= strlen(path); i++) {
        if (i < dir_bytes && strchr("*?[\\", path[i]) != NULL)
            mailraft_buffer_put(&pattern, "\\", 1);
        mailraft_buffer_put(&pattern, &path[i], 1);
    }
    int result = glob((const char *)pattern.bytes, GLOB_ERR, NULL, found), cause = errno;
    buffer_fini(&pattern);
    errno = cause;
    return result;
}

/* Lets the files that a pattern names be read next. As in Redis, a pattern with wildcards may match nothing. */
static bool include(struct redis_conf *conf, const struct given_directive *given, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    if (!redis_conf_path(conf, given->value, path, err))
        return error_prefix(err, "%s", given->place);
    if (conf->file_count >= FILES_MAX)
        return redis_conf_refuse(given, err, "more than %d files were read; do they include each other?", FILES_MAX);
    if (strpbrk(given->value, "*?[") == NULL)
        return access(path, R_OK) == 0 ? push_file(conf, path) != NULL
                                       : redis_conf_refuse(given, err, "%s: %s", path, strerror(errno));
    glob_t found;
    int result = find_matches(path, strlen(path) - strlen(given->value), &found);
    bool good = result == 0 || result == GLOB_NOMATCH || errno == ENOENT ||
                redis_conf_refuse(given, err, "Couldn't list its directory: %s", strerror(errno));
    for (size_t left = result == 0 ? found.gl_pathc : 0; left > 0; left--)
        push_file(conf, found.gl_pathv[left - 1]);
    globfree(&found);
    return good;
}

static bool change_dir(struct redis_conf *conf, const struct given_directive *given, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX];
    if (given->value[0] == '\0')
        return redis_conf_refuse(given, err, "expected the path of a directory");
    if (!redis_conf_path(conf, given->value, path, err))
        return error_prefix(err, "%s", given->place);
    keep(conf, given_new(given->directive, given->place, (struct text[]){text_from(path)}, 1));
    return true;
}

/* A later list of budgets replaces an earlier one. If they added up, a database could begin to lose keys unasked. */
static void warn_of_lost_budgets(const struct given_directive *earlier, const struct given_directive *later)
{
    uint64_t old[DATABASE_COUNT], new[DATABASE_COUNT];
    if (earlier == NULL || budgets_read(text_from(later->value), new) != NULL)
        return;
    bool loses = budgets_read(text_from(earlier->value), old) != NULL;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        loses |= old[i] != 0 && new[i] == 0;
    if (loses)
        notice_warn("%s \"%.200s\" is ignored, because a later cache-databases overrides it. Put all "
                    "caches in one list, such as \"1=512mb 2=64mb\"",
                    earlier->place, earlier->value);
}

static bool has_word(const char *words, struct text word)
{
    for (struct text rest = text_from(words); rest.size > 0;)
        if (text_equals(text_take_until(&rest, ' '), word))
            return true;
    return word.size == 0;
}

/* A later list of patterns replaces an earlier one, too. */
static void warn_of_lost_patterns(const struct given_directive *earlier, const struct given_directive *later)
{
    bool loses = false;
    for (struct text rest = text_from(earlier != NULL ? earlier->value : ""); rest.size > 0;)
        loses |= !has_word(later->value, text_take_until(&rest, ' '));
    if (loses)
        notice_warn("%s \"%.200s\" is ignored, because a later redeliver-pops overrides it. Put all "
                    "patterns in one list, such as \"queue:* celery\"",
                    earlier->place, earlier->value);
}

/* words: the directive's values. */
static bool take(struct redis_conf *conf, const struct directive *directive, const char *place,
                 const struct text *words, size_t count, struct mailraft_error *err)
{
    struct given_directive *given = given_new(directive, place, words, count);
    bool good = check_form(given, words, count, err);
    if (good && strcmp(directive->names, "cache-databases") == 0)
        warn_of_lost_budgets(redis_conf_find(conf, directive->names), given);
    if (good && strcmp(directive->names, "redeliver-pops") == 0)
        warn_of_lost_patterns(redis_conf_find(conf, directive->names), given);
    if (good && strcmp(directive->names, "include") == 0) {
        good = include(conf, given, err);
    } else if (good && strcmp(directive->names, "dir") == 0) {
        good = change_dir(conf, given, err);
    } else if (good && (directive->treatment != DIRECTIVE_HARMLESS || directive->shown != NULL)) {
        keep(conf, given);
        return true;
    }
    memory_free(given);
    return good;
}

/* ---- Lines ---- */

/* where: what comes before the directive's name in messages. */
static bool take_words(struct redis_conf *conf, const char *where, const struct text *words, size_t count,
                       struct mailraft_error *err)
{
    char name[REDIS_CONF_NAME_MAX], place[sizeof conf->first->place];
    snprintf(name, sizeof name, "%.*s", (int)words[0].size, (const char *)words[0].bytes);
    const struct directive *directive = strlen(name) == words[0].size ? directive_find(name) : NULL;
    if (directive != NULL) {
        snprintf(place, sizeof place, "%s%s", where, name);
        return take(conf, directive, place, words + 1, count - 1, err);
    }
    /* A lone word may be a password that has slipped into a line of its own. So may what follows an = or a colon. */
    int shown = count > 1 ? (int)strcspn(name, "=:") : 0;
    return error_raise(err, &CONFIG_ERROR, "%sunknown directive%s%.*s; expected a directive name, a space and a value",
                       where, shown > 0 ? " " : "", shown, name);
}

/* Redis splits a line of its config as it splits an inline command. */
static bool read_line(struct redis_conf *conf, const char *where, const char *text, size_t size,
                      struct mailraft_error *err)
{
    if (size > RESP_LINE_MAX / 2)
        return error_raise(err, &CONFIG_ERROR, "%sthe line is longer than %d bytes", where, RESP_LINE_MAX / 2);
    struct mailraft_buffer line = {.bytes = NULL};
    mailraft_buffer_put(&line, " ", 1); /* otherwise a * would begin an array */
    mailraft_buffer_put(&line, text, size);
    mailraft_buffer_put(&line, "\n", 1);
    struct resp_reader *reader = resp_reader_new(RESP_LINE_MAX);
    size_t used, count = 0;
    bool good = resp_read(reader, line.bytes, line.size, &used) == RESP_WHOLE ||
                error_raise(err, &CONFIG_ERROR,
                            "%sa quote is not closed, or the closing quote is not followed by a space", where);
    const struct text *words = good ? resp_arguments(reader, &count) : NULL;
    good = good && (count == 0 || take_words(conf, where, words, count, err));
    resp_reader_free(reader);
    buffer_fini(&line);
    return good;
}

static const char *skip_mark(const char *text)
{
    return text + (strncmp(text, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0 ? strlen(BYTE_ORDER_MARK) : 0);
}

static const char *name_of(const struct conf_file *file)
{
    return strcmp(file->path, "-") == 0 ? "standard input" : file->path;
}

/* Control characters, spaces other than ASCII's, and characters without a width, as in text from a web page. */
static bool is_invisible(int32_t character)
{
    static const int32_t RANGES[][2] = {{0x00, 0x08},     {0x0b, 0x1f},     {0x7f, 0xa0},
                                        {0xad, 0xad},     {0x2000, 0x200f}, {0x2028, 0x202f},
                                        {0x205f, 0x206f}, {0x3000, 0x3000}, {0xfeff, 0xfeff}};
    for (size_t i = 0; i < sizeof RANGES / sizeof *RANGES; i++)
        if (character >= RANGES[i][0] && character <= RANGES[i][1])
            return true;
    return false;
}

/* Writes a remark on a line's first invisible character, or nothing. The line itself may contain a password. */
static void remark_on_invisible(const char *line, const char *end, char *remark, size_t size)
{
    remark[0] = '\0';
    for (size_t column = 1, length; line < end && remark[0] == '\0'; line += length, column++) {
        const uint8_t *at = (const uint8_t *)line;
        int32_t character = *at > 0x7f ? bytes_get_utf8(at, (size_t)(end - line), &length) : -1;
        if (character < 0) { /* ASCII or Latin-1 */
            character = *at;
            length = 1;
        }
        if (is_invisible(character))
            snprintf(remark, size, " (invisible character U+%04X in column %zu)", (unsigned)character, column);
    }
}

static bool read_next_line(struct redis_conf *conf, struct conf_file *file, struct mailraft_error *err)
{
    char where[sizeof conf->first->place - REDIS_CONF_NAME_MAX], remark[64];
    const char *line = skip_mark(file->rest); /* files that were joined have one in the middle */
    remark_on_invisible(line, line + strcspn(line, "\r\n"), remark, sizeof remark);
    snprintf(where, sizeof where, "%.200s:%d%s: ", name_of(file), ++file->line_number, remark);
    line += strspn(line, " \t");
    size_t length = strcspn(line, "\r\n");
    file->rest = line + length;
    file->rest += *file->rest == '\r';
    file->rest += *file->rest == '\n';
    return line[0] == '#' || read_line(conf, where, line, length, err);
}

/* ---- Files ---- */

static bool ends_with(const char *text, const char *end)
{
    return strlen(text) >= strlen(end) && strcasecmp(text + strlen(text) - strlen(end), end) == 0;
}

/* Standard input is not opened again, because it may be a socket, or the pipe of another user. */
static bool is_standard_input(const char *path)
{
    return strcmp(path, "-") == 0 || (strcmp(path, "/dev/stdin") == 0 && lseek(STDIN_FILENO, 0, SEEK_CUR) < 0);
}

static bool is_pipe(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && (S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode));
}

static bool begin_text(struct conf_file *file, size_t size, struct mailraft_error *err)
{
    file->rest = file->text;
    return strlen(file->text) == size ||
           error_raise(err, &CONFIG_ERROR, "%s contains a null byte; the file must be UTF-8", name_of(file));
}

static bool open_file(struct redis_conf *conf, struct conf_file *file, struct mailraft_error *err)
{
    size_t size = 0;
    file->text = memory_new(CONFIG_BYTES_MAX + 1);
    conf->file_count++;
    if (!(is_standard_input(file->path) ? text_file_read_fd(STDIN_FILENO, name_of(file), file->text, &size, err)
                                        : text_file_read(file->path, file->text, &size, err)))
        return false;
    bool is_stream = is_standard_input(file->path) || is_pipe(file->path);
    conf->has_stream |= is_stream || strncmp(file->path, "/dev/", strlen("/dev/")) == 0;
    if (size == 0 && is_stream)
        notice_warn("no config was received from %s", name_of(file));
    return begin_text(file, size, err);
}

/* Reads all files that are unread, or forgets them after an error. good: false if there has been one already. */
static bool read_on(struct redis_conf *conf, bool good, struct mailraft_error *err)
{
    for (struct conf_file *file; (file = conf->unread) != NULL;) {
        if (good && file->text == NULL) {
            good = open_file(conf, file, err);
        } else if (good && *file->rest != '\0') {
            good = read_next_line(conf, file, err);
        } else {
            conf->unread = file->next;
            memory_free(file->text);
            memory_free(file);
        }
    }
    return good;
}

bool redis_conf_read_text(struct redis_conf *conf, const char *name, const char *text, size_t size,
                          struct mailraft_error *err)
{
    struct conf_file *file = push_file(conf, name);
    file->text = memcpy(memory_new(size + 1), text, size);
    return read_on(conf, begin_text(file, size, err), err);
}

/* A pipe cannot be recognized without being read, so these two mistakes show only now. */
static bool check_piped(const struct conf_file *file, struct mailraft_error *err)
{
    const char *first = skip_mark(file->text) + strspn(skip_mark(file->text), BLANKS);
    if (*first == '\0')
        return error_raise(err, &CONFIG_ERROR, "the pipe %s is empty; did the command that writes to it fail?",
                           file->path);
    return *first != '{' ||
           error_raise(err, &CONFIG_ERROR, "%s is not a regular file", file->path); /* JSON needs one */
}

bool redis_conf_read_file(struct redis_conf *conf, const char *path, struct mailraft_error *err)
{
    struct conf_file *file = push_file(conf, path);
    bool needs_check = is_pipe(path) && !ends_with(path, ".conf");
    return read_on(conf, open_file(conf, file, err) && (!needs_check || check_piped(file, err)), err);
}

bool redis_conf_recognizes(const char *path)
{
    struct stat status;
    struct mailraft_error ignored;
    if (strcmp(path, "-") == 0) /* a JSON config may have this name */
        return access(path, F_OK) != 0;
    bool is_conf = ends_with(path, ".conf");
    if (ends_with(path, ".json"))
        return false;
    if (stat(path, &status) != 0 || !S_ISREG(status.st_mode))
        return is_conf || is_pipe(path);
    char *text = memory_new(CONFIG_BYTES_MAX + 1);
    size_t size = 0;
    const char *first = text_file_read(path, text, &size, &ignored) ? skip_mark(text) : "";
    first += strspn(first, BLANKS);
    if (*first != '\0') /* JSON may be wrong, and begin with a comment */
        is_conf = strchr("{[/", *first) == NULL && (is_conf || strstr(first, "\"cluster\"") == NULL);
    memory_free(text);
    return is_conf;
}

/* ---- Flags ---- */

static bool is_flag(const char *argument)
{
    return strncmp(argument, "--", 2) == 0;
}

/* Returns the directive of "--NAME", "--NAME=VALUE" or "--NAME VALUE", or NULL. */
static const struct directive *directive_of(const char *flag, char name[REDIS_CONF_NAME_MAX])
{
    if (flag == NULL || !is_flag(flag))
        return NULL;
    snprintf(name, REDIS_CONF_NAME_MAX, "%.*s", (int)strcspn(flag + 2, "= "), flag + 2);
    return directive_find(name);
}

/* As in Redis, all words up to the next flag are values, and a first value may look like a flag. But a config may
 * follow, because a container's own flags come before those of its user. */
int redis_conf_flag_length(char *const *arguments)
{
    char name[REDIS_CONF_NAME_MAX];
    const struct directive *directive = directive_of(arguments[0], name);
    if (directive == NULL)
        return 0;
    if (arguments[0][2 + strlen(name)] != '\0' || arguments[1] == NULL)
        return 1;
    if (is_flag(arguments[1]) && (directive->form != VALUE_SECRET || directive_of(arguments[1], name) != NULL))
        return 1;
    int length = 2;
    for (const char *next; (next = arguments[length]) != NULL && !is_flag(next); length++)
        if (strcmp(next, "-") == 0 || ends_with(next, ".conf") || ends_with(next, ".json") ||
            (next[0] == '/' && is_pipe(next)))
            break;
    return length;
}

void redis_conf_copy_flags(struct redis_conf *conf, const struct redis_conf *other)
{
    for (const struct given_directive *given = other->first; given != NULL; given = given->next)
        if (strncmp(given->place, "--", 2) == 0)
            keep(conf, given_new(given->directive, given->place, (struct text[]){text_from(given->value)}, 1));
}

bool redis_conf_read_flag(struct redis_conf *conf, char *const *arguments, struct mailraft_error *err)
{
    char name[REDIS_CONF_NAME_MAX], place[REDIS_CONF_NAME_MAX + 2];
    const struct directive *directive = directive_of(arguments[0], name);
    size_t length = (size_t)redis_conf_flag_length(arguments), count = 0;
    char *rest = arguments[0] + 2 + strlen(name);
    struct text *words = memory_new(length * sizeof *words);
    if (*rest == '=')
        words[count++] = text_from(rest + 1);
    for (size_t i = 1; i < length; i++)
        words[count++] = text_from(arguments[i]);
    snprintf(place, sizeof place, "--%s", name);
    bool good = *rest == ' ' ? read_line(conf, "--", arguments[0] + 2, strlen(arguments[0] + 2), err)
                             : take(conf, directive, place, words, count, err);
    memory_free(words);
    for (size_t i = 0; directive->form == VALUE_SECRET && i < length; i++) {
        char *secret = i > 0 ? arguments[i] : rest + (*rest != '\0');
        memset(secret, '*', strlen(secret));
    }
    return read_on(conf, good, err);
}
