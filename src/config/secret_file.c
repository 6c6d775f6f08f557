#include "config/secret_file.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "config/placeholder.h"

#define FILE_BYTES_MAX  4096
#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define INVISIBLE       BYTE_ORDER_MARK " \t\v\f\x1a\xc2\xa0" /* with the end mark of DOS, and a no-break space */
#define LINE_ENDS       "\r\n"

#define MUST_HOLD                                                                                                      \
    "must contain one line of %d to %d bytes, or two different lines during a rotation, and no comments or invisible " \
    "lines; the file must be UTF-8"

static_assert(2 * SECRET_FILE_LINES_MAX <= SECRET_VALUES_MAX, "each line may yield two values");

/* Returns whether a line looks empty, or like a comment. Anybody could guess such a password. */
static bool looks_like_no_value(const char *line)
{
    line += strspn(line, INVISIBLE);
    return line[0] == '\0' || strncmp(line, "# ", 2) == 0;
}

/* Adds the values of a line. Returns false if the line is wrong. */
static bool add_line(struct secret_file *file, const char *line, size_t length, size_t least)
{
    if (file->lines == SECRET_FILE_LINES_MAX || length < least || length > CONFIG_SECRET_MAX)
        return false;
    size_t start = strncmp(line, BYTE_ORDER_MARK, 3) == 0 ? 3 : 0, end = length;
    while (end > start && (line[end - 1] == ' ' || line[end - 1] == '\t'))
        end--;
    file->has_mark |= start > 0;
    file->has_blanks |= end < length;
    char *value = memcpy(file->values[file->count++], line, length);
    if (end - start < length && end - start >= least)
        memcpy(file->values[file->count++], line + start, end - start);
    if (++file->lines == 1)
        return true;
    return !looks_like_no_value(file->values[0]) && !looks_like_no_value(value) && strcmp(value, file->values[0]) != 0;
}

static bool add_lines(struct secret_file *file, const char *text, size_t size, size_t least)
{
    if (size > FILE_BYTES_MAX || strlen(text) != size)
        return false;
    do {
        size_t length = strcspn(text, LINE_ENDS);
        if (!add_line(file, text, length, least))
            return false;
        file->is_ended = text[length] != '\0';
        text += length + strspn(text + length, LINE_ENDS);
    } while (*text != '\0');
    return true;
}

/* Returns the name of a variable for an error. Hides an unusual name, because a template may have put the secret itself
 * in its place. */
static const char *shown_name(const char *name)
{
    bool has_only_capitals = name[strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789")] == '\0';
    bool is_usual = has_only_capitals && (strchr(name, '_') != NULL || strpbrk(name, "0123456789") == NULL);
    return is_usual ? name : "of that name";
}

static bool read_variable(const char *key, const char *name, int least, struct secret_file *file,
                          struct mailraft_error *err)
{
    const char *text = getenv(name);
    if (text == NULL || text[0] == '\0')
        return error_raise(err, &CONFIG_ERROR, "%s.env: the environment variable %s is %s", key, shown_name(name),
                           text == NULL ? "not set" : "empty");
    if (!add_lines(file, text, strlen(text), (size_t)least))
        return error_raise(err, &CONFIG_ERROR, "%s.env: the environment variable %s " MUST_HOLD, key, name, least,
                           CONFIG_SECRET_MAX);
    file->is_variable = true;
    file->is_ended = false;
    return true;
}

static bool read_file(const char *key, const char *path, int least, struct secret_file *file,
                      struct mailraft_error *err)
{
    char text[FILE_BYTES_MAX + 2] = "";
    size_t size = 0;
    struct disk_file *source = disk_open(path, DISK_READ, err);
    bool good = source != NULL && disk_read(source, 0, text, FILE_BYTES_MAX + 1, &size, err);
    disk_close(source);
    if (!good) {
        err->class = &CONFIG_ERROR;
        return error_prefix(err, "%s.file", key);
    }
    return add_lines(file, text, size, (size_t)least) ||
           error_raise(err, &CONFIG_ERROR, "%s.file: %s " MUST_HOLD, key, path, least, CONFIG_SECRET_MAX);
}

bool secret_file_read(const char *key, const struct config_secret *setting, int least, struct secret_file *file,
                      struct mailraft_error *err)
{
    memset(file, 0, sizeof *file);
    if (setting->file[0] != '\0') {
        if (!read_file(key, setting->file, least, file, err))
            return false;
    } else if (setting->env[0] != '\0') {
        if (!read_variable(key, setting->env, least, file, err))
            return false;
    } else {
        strcpy(file->values[0], setting->text);
        file->lines = file->count = setting->text[0] != '\0';
    }
    for (int i = 0; i < file->count; i++)
        file->has_placeholder |= placeholder_matches(file->values[i]);
    return true;
}

bool secret_file_read_once(const char *option, const char *path, struct secret_file *file, struct mailraft_error *err)
{
    char text[FILE_BYTES_MAX + 2] = "";
    memset(file, 0, sizeof *file);
    bool is_piped = strcmp(path, "-") == 0;
    FILE *source = is_piped ? stdin : fopen(path, "re");
    size_t size = source != NULL ? fread(text, 1, FILE_BYTES_MAX + 1, source) : 0;
    bool good = (source != NULL && !ferror(source)) || error_raise_os(err, &CONFIG_ERROR, "%s: Couldn't %s %s", option,
                                                                      source == NULL ? "open" : "read", path);
    if (source != NULL && !is_piped)
        fclose(source);
    return good && (add_lines(file, text, size, 1) ||
                    error_raise(err, &CONFIG_ERROR, "%s: %s " MUST_HOLD, option, path, 1, CONFIG_SECRET_MAX));
}

void secret_file_apply(const struct secret_file *file, struct secret *secret)
{
    const char *texts[SECRET_VALUES_MAX];
    for (int i = 0; i < file->count; i++)
        texts[i] = file->values[i];
    if (file->count > 0)
        secret_set_all(secret, texts, file->count);
}
