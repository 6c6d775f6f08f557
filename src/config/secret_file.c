#include "config/secret_file.h"

#include <string.h>

#define FILE_BYTES_MAX  4096
#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define INVISIBLE       BYTE_ORDER_MARK " \t\v\f\x1a\xc2\xa0" /* with the end mark of DOS, and a no-break space */
#define LINE_ENDS       "\r\n"

_Static_assert(2 * SECRET_FILE_LINES_MAX <= SECRET_VALUES_MAX, "each line may yield two values");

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

bool secret_file_read(const char *key, const struct config_secret *setting, int least, struct secret_file *file,
                      struct mailraft_error *err)
{
    memset(file, 0, sizeof *file);
    if (setting->file[0] == '\0') {
        strcpy(file->values[0], setting->text);
        file->lines = file->count = setting->text[0] != '\0';
        return true;
    }
    char text[FILE_BYTES_MAX + 2] = "";
    size_t size = 0;
    struct disk_file *source = disk_open(setting->file, DISK_READ, err);
    bool good = source != NULL && disk_read(source, 0, text, FILE_BYTES_MAX + 1, &size, err);
    disk_close(source);
    if (!good) {
        err->class = &CONFIG_ERROR;
        return error_prefix(err, "%s.file", key);
    }
    bool is_utf16 = strncmp(text, "\xff\xfe", 2) == 0 || strncmp(text, "\xfe\xff", 2) == 0;
    return add_lines(file, text, size, (size_t)least) ||
           error_raise(err, &CONFIG_ERROR,
                       "%s.file: %s must hold one line of %d to %d bytes, or two different ones during a change, and "
                       "no comment or invisible line%s",
                       key, setting->file, least, CONFIG_SECRET_MAX,
                       is_utf16 ? "; save it as UTF-8, not as UTF-16" : "");
}

void secret_file_apply(const struct secret_file *file, struct secret *secret)
{
    const char *texts[SECRET_VALUES_MAX];
    for (int i = 0; i < file->count; i++)
        texts[i] = file->values[i];
    if (file->count > 0)
        secret_set_all(secret, texts, file->count);
}
