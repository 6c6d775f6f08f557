#include "move/aof/aof.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/disk.h"
#include "move/report.h"
#include "rdb/rdb_reader.h"
#include "resp/number.h"
#include "resp/resp.h"

#define MANIFEST    ".manifest"
#define HEAD_BYTES  512 /* of an RDB part: its fields about the server lie within these */
#define COUNT_BYTES 24  /* of the longest line with a count */
#define STEP_BYTES  (256 * 1024)
#define METER_EVERY 4096 /* commands */

static bool ends_with(const char *text, const char *end)
{
    return strlen(text) >= strlen(end) && strcmp(text + strlen(text) - strlen(end), end) == 0;
}

static bool map(const struct spool *file, struct text *bytes, struct mailraft_error *err)
{
    *bytes =
        (struct text){file->size > 0 ? mmap(NULL, file->size, PROT_READ, MAP_PRIVATE, file->fd, 0) : "", file->size};
    return bytes->bytes != MAP_FAILED || error_raise_os(err, &STORAGE_ERROR, "Couldn't read %s", file->name);
}

static void unmap(struct text bytes)
{
    if (bytes.size > 0)
        munmap((void *)bytes.bytes, bytes.size);
}

static struct text pass(struct text *left, size_t size)
{
    struct text passed = {left->bytes, size};
    *left = (struct text){left->bytes + size, left->size - size};
    return passed;
}

/* Takes a line with its newline, or all that is left. */
static struct text take_line(struct text *left)
{
    const uint8_t *end = memchr(left->bytes, '\n', left->size);
    return pass(left, end != NULL ? (size_t)(end - left->bytes) + 1 : left->size);
}

/* ---- Commands ---- */

enum parsed { PARSED_WHOLE, PARSED_CUT, PARSED_NESTED, PARSED_INVALID };

struct parser {
    struct text left;
    struct mailraft_buffer words; /* the struct text of each word of the last command, and room for two more */
    size_t count;                 /* of these words; 0: it was an annotation */
};

static enum parsed take_count(struct text *left, uint8_t type, int64_t least, int64_t *count)
{
    struct text line = take_line(left);
    if (line.size > COUNT_BYTES || (line.size > 0 && line.bytes[0] != type))
        return PARSED_INVALID;
    if (line.size == 0 || line.bytes[line.size - 1] != '\n')
        return PARSED_CUT;
    return line.size > 3 && number_read((struct text){line.bytes + 1, line.size - 3}, count) && *count >= least
               ? PARSED_WHOLE
               : PARSED_INVALID;
}

static enum parsed take_word(struct parser *parser)
{
    int64_t size;
    enum parsed parsed = take_count(&parser->left, '$', 0, &size);
    if (parsed != PARSED_WHOLE)
        return parsed;
    if ((uint64_t)size + 2 > parser->left.size)
        return PARSED_CUT;
    struct text word = pass(&parser->left, (size_t)size);
    mailraft_buffer_put(&parser->words, &word, sizeof word);
    parser->count++;
    return text_equals(pass(&parser->left, 2), text_from("\r\n")) ? PARSED_WHOLE : PARSED_INVALID;
}

static enum parsed take_command(struct parser *parser)
{
    int64_t count = 0;
    buffer_clear(&parser->words);
    parser->count = 0;
    if (text_begins(parser->left, "#")) {
        take_line(&parser->left);
        return PARSED_WHOLE;
    }
    enum parsed parsed = take_count(&parser->left, '*', 1, &count);
    while (parsed == PARSED_WHOLE && parser->count < (uint64_t)count)
        parsed = take_word(parser);
    mailraft_buffer_put(&parser->words, (struct text[2]){{NULL, 0}}, 2 * sizeof(struct text));
    return parsed;
}

static bool is_command(const struct parser *parser, const char *name)
{
    return parser->count > 0 && text_is(*(const struct text *)(const void *)parser->words.bytes, name);
}

/* Takes a command. Takes a MULTI only if its EXEC follows, and leaves no words then. */
static enum parsed take_finished_command(struct parser *parser)
{
    enum parsed parsed = take_command(parser);
    if (parsed != PARSED_WHOLE || !is_command(parser, "multi"))
        return parsed;
    struct text behind = parser->left;
    while (parsed == PARSED_WHOLE && !is_command(parser, "exec"))
        if ((parsed = take_command(parser)) == PARSED_WHOLE && is_command(parser, "multi"))
            parsed = PARSED_NESTED;
    parser->left = behind;
    parser->count = 0;
    return parsed;
}

static bool run(struct parser *parser, int64_t *database, struct replay *replay, struct mailraft_error *err)
{
    char name[REPORT_NAME_MAX];
    struct text *words = (void *)parser->words.bytes;
    if (parser->count == 0 || is_command(parser, "exec"))
        return true;
    if (is_command(parser, "select"))
        return (parser->count == 2 && number_read(words[1], database) && *database >= 0) ||
               error_raise(err, &DAMAGED_ERROR, "SELECT has an invalid database number");
    struct text command = words[0], first = words[1]; /* the replay changes the words */
    struct mailraft_error cause;
    return replay_run(replay, (uint64_t)*database, words, parser->count, &cause) ||
           error_raise(err, &SERVER_ERROR,
                       "%.*s on %s: %s. Load the file into a Redis server, and copy from that server instead",
                       (int)command.size, (const char *)command.bytes, report_name((uint64_t)*database, first, name),
                       cause.message);
}

/* ---- A file ---- */

struct rdb_part_reading {
    struct text *left;
    struct meter meter;
};

/* Hands the bytes out in steps, only to show the progress. */
static bool take_step(void *context, struct text *next, struct mailraft_error *err)
{
    struct rdb_part_reading *reading = context;
    (void)err;
    meter_show(&reading->meter, reading->meter.total - reading->left->size);
    *next = pass(reading->left, reading->left->size < STEP_BYTES ? reading->left->size : STEP_BYTES);
    return true;
}

static bool load_rdb_part(const struct spool *file, struct text *left, struct replay *replay,
                          struct mailraft_error *err)
{
    struct rdb_part_reading reading = {left, meter_begin("Loading", left->size)};
    struct rdb_input input = {.refill = take_step, .context = &reading, .unpacked_left = UINT64_MAX, .err = err};
    struct rdb_sink sink = replay_sink(replay);
    if (!text_begins(*left, "REDIS") && !text_begins(*left, "VALKEY"))
        return true;
    bool good = rdb_read_file(&input, &sink);
    *left = (struct text){left->bytes - input.left.size, left->size + input.left.size};
    return good || error_prefix(err, "Couldn't read the data of %s", file->name);
}

static bool run_all(const struct spool *file, struct parser *parser, bool is_last, struct replay *replay,
                    struct mailraft_error *err)
{
    struct meter meter = meter_begin("Replaying", file->size);
    int64_t database = 0;
    for (uint64_t done = 1; parser->left.size > 0; done++) {
        uint64_t offset = file->size - parser->left.size;
        enum parsed parsed = take_finished_command(parser);
        if (parsed == PARSED_CUT && is_last) {
            report_line("%s ends in the middle of a command or transaction. Its last %" PRIu64
                        " bytes are ignored, as Redis would ignore them.",
                        file->name, file->size - offset);
            break;
        }
        if (parsed != PARSED_WHOLE)
            return error_raise(
                err, &DAMAGED_ERROR, "%s has %s at byte %" PRIu64 ". Check the file with redis-check-aof", file->name,
                parsed == PARSED_NESTED ? "a MULTI inside the transaction" : "an invalid command", offset);
        if (!run(parser, &database, replay, err))
            return error_prefix(err, "Couldn't replay the command at byte %" PRIu64 " of %s", offset, file->name);
        if (done % METER_EVERY == 0)
            meter_show(&meter, offset);
    }
    return true;
}

static bool read_file(const struct spool *file, bool is_last, struct replay *replay, struct mailraft_error *err)
{
    struct text bytes;
    if (!map(file, &bytes, err))
        return false;
    struct parser parser = {.left = bytes};
    bool good = load_rdb_part(file, &parser.left, replay, err) && run_all(file, &parser, is_last, replay, err);
    buffer_fini(&parser.words);
    unmap(bytes);
    return good;
}

bool aof_is_file(const struct spool *file)
{
    uint8_t bytes[HEAD_BYTES];
    ssize_t size = pread(file->fd, bytes, sizeof bytes, 0);
    struct text head = {bytes, size > 0 ? (size_t)size : 0};
    return ends_with(file->name, ".aof") || text_begins(head, "*") || text_begins(head, "#TS:") ||
           text_contains(head, "aof-preamble\xc0\x01") || text_contains(head, "aof-base\xc0\x01");
}

/* The files of a folder have names such as appendonly.aof.1.base.rdb, beside appendonly.aof.manifest. Packing adds a
 * fourth ending. */
static bool has_manifest(const char *path)
{
    char name[DISK_PATH_MAX + sizeof MANIFEST];
    snprintf(name, DISK_PATH_MAX, "%s", path);
    for (int left = ends_with(path, ".gz") ? 4 : 3; left > 0; left--) {
        char *dot = strrchr(name, '.');
        if (dot == NULL)
            return false;
        *dot = '\0';
    }
    memcpy(name + strlen(name), MANIFEST, sizeof MANIFEST);
    return access(name, F_OK) == 0;
}

bool aof_read_file(const struct spool *file, bool may_be_part, struct replay *replay, struct mailraft_error *err)
{
    if (!may_be_part && has_manifest(file->name))
        return error_raise(err, &DAMAGED_ERROR,
                           "%s is only one file of a multi-part append-only file. Pass its directory instead, or use "
                           "--leave-out to copy only this file",
                           file->name);
    return read_file(file, true, replay, err);
}

/* ---- A folder ---- */

bool aof_is_folder(const char *path)
{
    struct stat status;
    return ends_with(path, MANIFEST) || (stat(path, &status) == 0 && S_ISDIR(status.st_mode));
}

static bool find_manifest(const char *folder, char path[DISK_PATH_MAX], struct mailraft_error *err)
{
    struct disk_names names;
    size_t found = 0;
    if (!disk_list(folder, &names, err))
        return false;
    for (size_t i = 0; i < names.count; i++)
        if (ends_with(names.names[i], MANIFEST) && !text_begins(text_from(names.names[i]), "temp-") && found++ == 0)
            snprintf(path, DISK_PATH_MAX, "%s/%s", folder, names.names[i]);
    disk_names_free(&names);
    return found == 1 || error_raise(err, &STORAGE_ERROR, "The directory %s has %s", folder,
                                     found == 0 ? "no append-only file manifest. Pass a file, or the appendonlydir"
                                                : "several manifests. Pass the one to use");
}

/* Appends the name in a line, with its zero, to the list of its type. Returns false if the line is not valid. */
static bool take_entry(struct text line, struct mailraft_buffer *base, struct mailraft_buffer *rest)
{
    struct resp_reader *reader = resp_reader_new(RESP_LINE_MAX); /* the words are quoted as in an inline command */
    struct text name = {NULL, 0}, type = {NULL, 0};
    size_t used, count = 0;
    bool is_whole = resp_read(reader, line.bytes, line.size, &used) == RESP_WHOLE;
    const struct text *words = is_whole ? resp_arguments(reader, &count) : NULL;
    for (size_t i = 0; i + 1 < count; i += 2) {
        name = text_is(words[i], "file") ? words[i + 1] : name;
        type = text_is(words[i], "type") ? words[i + 1] : type;
    }
    struct mailraft_buffer *list = text_is(type, "b") && base->size == 0 ? base : text_is(type, "i") ? rest : NULL;
    bool is_valid = name.size > 0 && memchr(name.bytes, '/', name.size) == NULL && (list != NULL || text_is(type, "h"));
    if (is_valid && list != NULL) {
        buffer_print(list, "%.*s", (int)name.size, (const char *)name.bytes);
        mailraft_buffer_put(list, "", 1);
    }
    resp_reader_free(reader);
    return is_valid;
}

/* Makes a list of the names of the files, each with its zero, in the order in which they are read. */
static bool list_files(const char *path, struct mailraft_buffer *names, struct mailraft_error *err)
{
    struct spool manifest;
    struct text bytes;
    struct mailraft_buffer rest = {.bytes = NULL};
    bool good = spool_open(&manifest, path, err) && map(&manifest, &bytes, err);
    spool_close(&manifest);
    if (!good)
        return false;
    for (struct text left = bytes; good && left.size > 0;) {
        struct text line = take_line(&left);
        /* NOLINTNEXTLINE(clang-analyzer-core.FixedAddressDereference): map() fails after MAP_FAILED */
        good = line.bytes[0] == '#' || (line.bytes[line.size - 1] == '\n' && take_entry(line, names, &rest));
    }
    mailraft_buffer_put(names, rest.bytes, rest.size);
    buffer_fini(&rest);
    unmap(bytes);
    return (good && names->size > 0) || error_raise(err, &DAMAGED_ERROR, "%s is not a valid manifest", path);
}

bool aof_read_folder(const char *path, struct replay *replay, struct mailraft_error *err)
{
    char manifest[DISK_PATH_MAX], part[2 * DISK_PATH_MAX];
    struct mailraft_buffer names = {.bytes = NULL};
    snprintf(manifest, sizeof manifest, "%s%s", strchr(path, '/') != NULL ? "" : "./", path);
    bool good = (ends_with(path, MANIFEST) || find_manifest(path, manifest, err)) && list_files(manifest, &names, err);
    for (size_t at = 0; good && at < names.size;) {
        struct spool file;
        const char *name = (const char *)names.bytes + at;
        at += strlen(name) + 1;
        snprintf(part, sizeof part, "%.*s/%s", (int)(strrchr(manifest, '/') - manifest), manifest, name);
        good = spool_open(&file, part, err) && read_file(&file, at == names.size, replay, err);
        spool_close(&file);
    }
    buffer_fini(&names);
    return good;
}
