#include "mailraftd/lone/redis_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/notice.h"
#include "mailraftd/lone/blocker.h"
#include "mailraftd/lone/directives.h"
#include "mailraftd/lone/dump_record.h"

#define MANIFEST  ".manifest"
#define OWNER     ".owner"
#define BLOCKED   "yes\nblocked\n"                     /* ends such a file once the node has placed its blockers */
#define OWNER_MAX (3 * DISK_PATH_MAX + sizeof BLOCKED) /* bytes of such a file */

#define PREDECESSOR_MS 1000 /* how long a lone node waits for a folder that is in use */
#define LOOK_MS        10

/* ---- Paths ---- */

/* Writes the path that a name means in a folder. Returns it. */
__attribute__((format(printf, 3, 4))) static char *path_in(char path[DISK_PATH_MAX], const char *folder,
                                                           const char *format, ...)
{
    char name[DISK_PATH_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(name, sizeof name, format, arguments);
    va_end(arguments);
    bool is_whole = name[0] == '/' || name[0] == '\0';
    if (snprintf(path, DISK_PATH_MAX, "%s%s%s", is_whole ? "" : folder, is_whole || strcmp(folder, "/") == 0 ? "" : "/",
                 name) >= DISK_PATH_MAX)
        path[0] = '\0'; /* no file has such a path */
    return path;
}

static bool begins_with(const char *text, const char *beginning)
{
    return strncmp(text, beginning, strlen(beginning)) == 0;
}

static bool ends_with(const char *text, const char *end)
{
    return strlen(text) >= strlen(end) && strcmp(text + strlen(text) - strlen(end), end) == 0;
}

/* Returns whether a path may hold data. Anything may, unless it is known to be missing. */
static bool may_exist(const char *path)
{
    struct stat status;
    return lstat(path, &status) == 0 || errno != ENOENT;
}

bool redis_dir_has_node(const char *data_dir)
{
    char path[DISK_PATH_MAX];
    struct stat status;
    return stat(path_in(path, data_dir, "identity"), &status) == 0 && S_ISREG(status.st_mode);
}

/* Writes the first path in a folder that passes a test, and returns whether there is one. */
static bool find_in(const char *folder, bool (*passes)(const void *context, const char *name, char *path),
                    const void *context, char path[DISK_PATH_MAX])
{
    struct disk_names names;
    struct mailraft_error ignored;
    bool is_found = false;
    if (!disk_list(folder, &names, &ignored))
        return false;
    for (size_t i = 0; i < names.count && !is_found; i++)
        is_found = passes(context, names.names[i], path_in(path, folder, "%s", names.names[i]));
    disk_names_free(&names);
    return is_found;
}

/* ---- Names ---- */

static const char *usual(const char *directive)
{
    return directive_find(directive)->usual;
}

/* Returns whether the name was given. Two spellings of one path must not look like two servers. */
static bool complete_name(const char *folder, const char *directive, char name[DISK_PATH_MAX])
{
    bool is_given = name[0] != '\0';
    const char *rest = is_given ? name : usual(directive);
    if (begins_with(rest, folder) && rest[strlen(folder)] == '/')
        rest += strlen(folder) + 1;
    while (begins_with(rest, "./"))
        rest += strlen("./");
    memmove(name, rest, strlen(rest) + 1);
    return is_given;
}

void redis_dir_complete(struct redis_dir *dir)
{
    dir->has_given_names = complete_name(dir->path, "dbfilename", dir->dump);
    dir->has_given_names |= complete_name(dir->path, "appendfilename", dir->append_file);
    dir->has_given_names |= complete_name(dir->path, "appenddirname", dir->append_folder);
}

static bool has_usual_dump(const struct redis_dir *dir)
{
    return strcmp(dir->dump, usual("dbfilename")) == 0;
}

bool redis_dir_has_usual_names(const struct redis_dir *dir)
{
    return has_usual_dump(dir) && strcmp(dir->append_file, usual("appendfilename")) == 0 &&
           strcmp(dir->append_folder, usual("appenddirname")) == 0;
}

/* ---- Changes ---- */

static bool is_later(struct timespec one, struct timespec other)
{
    return one.tv_sec != other.tv_sec ? one.tv_sec > other.tv_sec : one.tv_nsec > other.tv_nsec;
}

static struct timespec changed_of(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? status.st_ctim : (struct timespec){0};
}

static struct timespec modified_of(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 ? status.st_mtim : (struct timespec){0};
}

struct file_group {
    const char *beginning; /* of the paths */
    struct timespec (*time_of)(const char *path);
    struct timespec *latest;
};

static bool note_change(const void *context, const char *name, char *path)
{
    const struct file_group *group = context;
    (void)name;
    if (begins_with(path, group->beginning) && is_later(group->time_of(path), *group->latest))
        *group->latest = group->time_of(path);
    return false;
}

static struct timespec latest_of(const char *source, struct timespec (*time_of)(const char *path))
{
    char folder[DISK_PATH_MAX], beginning[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct timespec latest = time_of(source);
    snprintf(folder, sizeof folder, "%s", source);
    snprintf(beginning, sizeof beginning, "%s", source);
    if (ends_with(source, MANIFEST))
        strrchr(beginning, '.')[1] = '\0';
    find_in(ends_with(source, MANIFEST) ? dirname(folder) : folder, note_change,
            &(struct file_group){beginning, time_of, &latest}, path);
    return latest;
}

struct timespec redis_dir_changed(const char *source)
{
    return latest_of(source, changed_of);
}

bool redis_dir_is_newer(const char *source, const char *data_dir)
{
    char identity[DISK_PATH_MAX];
    return is_later(redis_dir_changed(source), changed_of(path_in(identity, data_dir, "identity"))) &&
           !dump_record_is_own(source, data_dir);
}

/* ---- Owners ---- */

static bool is_in_use(const char *data_dir)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error err;
    struct disk_file *lock = disk_open(path_in(path, data_dir, "lock"), DISK_OPEN, &err);
    bool is_locked = lock != NULL && !disk_lock(lock, &err);
    disk_close(lock);
    return is_locked;
}

/* Writes the text of a folder's owner file, which is empty if there is no valid one. Returns it. */
static char *read_owner(const char *data_dir, char text[OWNER_MAX])
{
    char path[DISK_PATH_MAX];
    int fd = open(path_in(path, "", "%s" OWNER, data_dir), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    bool is_valid = fd >= 0 && (redis_dir_has_node(data_dir) || flock(fd, LOCK_SH | LOCK_NB) != 0);
    ssize_t size = is_valid ? read(fd, text, OWNER_MAX - 1) : 0;
    text[size > 0 ? size : 0] = '\0';
    if (fd >= 0)
        close(fd);
    return text;
}

/* Keeps the file locked until the process ends. */
static bool write_owner(const struct redis_dir *dir, const char *data_dir, bool has_blocked, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX], temporary[DISK_PATH_MAX], text[OWNER_MAX];
    snprintf(text, sizeof text, "%s\n%s/%s\n%s", dir->dump, dir->append_folder, dir->append_file,
             has_blocked           ? BLOCKED
             : dir->is_append_only ? "yes\n"
                                   : "no\n");
    static struct disk_file *file;
    disk_close(file);
    file = disk_open(path_in(temporary, "", "%s" OWNER ".tmp", data_dir), DISK_REPLACE, err);
    bool good = file != NULL && disk_write(file, 0, text, strlen(text), err) && disk_sync(file, err);
    struct mailraft_error ignored;
    if (good && disk_rename(temporary, path_in(path, "", "%s" OWNER, data_dir), err)) {
        disk_lock(file, &ignored);
        return true;
    }
    disk_close(file);
    file = NULL;
    disk_unlink(temporary, &ignored);
    return false;
}

static bool names_our_dump(const char *owner, const struct redis_dir *dir)
{
    return begins_with(owner, dir->dump) && owner[strlen(dir->dump)] == '\n';
}

/* end: what must follow their line. */
static bool names_our_append_files(const char *owner, const struct redis_dir *dir, const char *end)
{
    const char *parts[] = {"\n", dir->append_folder, "/", dir->append_file, "\n", end}, *at = strchrnul(owner, '\n');
    for (size_t i = 0; i < sizeof parts / sizeof *parts; at += strlen(parts[i++]))
        if (!begins_with(at, parts[i]))
            return false;
    return true;
}

/* Does the same with a folder's owner file. Inlining would add up the large buffers on the stack. */
[[gnu::noinline]] static bool owner_says(const struct redis_dir *dir, const char *data_dir, const char *end)
{
    return names_our_append_files(read_owner(data_dir, (char[OWNER_MAX]){""}), dir, end);
}

/* Reads the file, if it names another server as an owner. Cuts the path, so that it names that server's folder. */
static bool read_other_owner(const struct redis_dir *dir, const char *name, char *path, char text[OWNER_MAX])
{
    if (!begins_with(name, REDIS_DIR_FOLDER) || !ends_with(name, OWNER))
        return false;
    path[strlen(path) - strlen(OWNER)] = '\0';
    return read_owner(path, text)[0] != '\0' && !names_our_dump(text, dir);
}

static bool is_other_owner(const void *dir, const char *name, char *path)
{
    return read_other_owner(dir, name, path, (char[OWNER_MAX]){""});
}

static bool is_owner_of_our_append_files(const void *dir, const char *name, char *path)
{
    char text[OWNER_MAX];
    return read_other_owner(dir, name, path, text) && names_our_append_files(text, dir, "yes\n");
}

/* The owner files of 1.4 say only whether appendonly was set at the first start. */
static bool may_own_our_blockers(const void *dir, const char *name, char *path)
{
    char text[OWNER_MAX];
    return read_other_owner(dir, name, path, text) && names_our_append_files(text, dir, "");
}

/* If several servers name the same append-only files, these belong to the one that has placed the blockers. */
static bool are_append_files_taken(const struct redis_dir *dir, const char *data_dir)
{
    return !owner_says(dir, data_dir, BLOCKED) &&
           find_in(dir->path, is_owner_of_our_append_files, dir, (char[DISK_PATH_MAX]){""});
}

/* ---- The files of a Redis ---- */

static bool is_our_dump(const struct redis_dir *dir, const char *path)
{
    return strcmp(path, path_in((char[DISK_PATH_MAX]){""}, dir->path, "%s", dir->dump)) == 0;
}

static bool is_other_dump(const void *dir, const char *name, char *path)
{
    return ends_with(name, ".rdb") && !is_our_dump(dir, path);
}

static bool is_dump_by_content(const void *nothing, const char *name, char *path)
{
    char head[sizeof "VALKEY0"] = "";
    struct stat status;
    (void)nothing, (void)name;
    int fd = stat(path, &status) == 0 && S_ISREG(status.st_mode) ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0)
        return false;
    bool is_read = read(fd, head, sizeof head - 1) > 0;
    close(fd);
    return is_read && (begins_with(head, "REDIS00") || begins_with(head, "VALKEY0"));
}

static bool is_part(const void *append_file, const char *name, char *path)
{
    return blocker_is_part(name, append_file) && !blocker_is_at(path);
}

static char *manifest_of(const struct redis_dir *dir, char path[DISK_PATH_MAX])
{
    char folder[DISK_PATH_MAX];
    return path_in(path, path_in(folder, dir->path, "%s", dir->append_folder), "%s" MANIFEST, dir->append_file);
}

char *redis_dir_copy(const struct redis_dir *dir, char path[DISK_PATH_MAX])
{
    char folder[DISK_PATH_MAX];
    return path_in(path, path_in(folder, dir->path, "%s", dir->append_folder), "%s" BLOCKER_COPY, dir->append_file);
}

/* Writes the path of the copy, and returns whether it exists and is no other server's. */
static bool find_copy(const struct redis_dir *dir, const char *data_dir, char path[DISK_PATH_MAX])
{
    return access(redis_dir_copy(dir, path), F_OK) == 0 && !are_append_files_taken(dir, data_dir);
}

bool redis_dir_has_copy(const struct redis_dir *dir, const char *data_dir)
{
    return find_copy(dir, data_dir, (char[DISK_PATH_MAX]){""});
}

static char *single_file_of(const struct redis_dir *dir, char path[DISK_PATH_MAX])
{
    return path_in(path, dir->path, "%s", dir->append_file);
}

/* Writes the path of our append-only data, and returns whether there is any. Like Redis, prefers the manifest to the
 * single file of an old version. Names the manifest even if it is lost, because its files must not be passed over. */
static bool find_append_data(const struct redis_dir *dir, char path[DISK_PATH_MAX])
{
    char folder[DISK_PATH_MAX], found[DISK_PATH_MAX];
    path_in(folder, dir->path, "%s", dir->append_folder);
    if (!blocker_is_at(manifest_of(dir, path)) &&
        (may_exist(path) || find_in(folder, is_part, dir->append_file, found)))
        return true;
    return may_exist(single_file_of(dir, path)) && !blocker_is_at(path);
}

static bool is_append_file(const void *nothing, const char *name, char *path)
{
    char manifest[DISK_PATH_MAX];
    (void)nothing;
    snprintf(manifest, sizeof manifest, "%s", path);
    for (int dots = 0; dots < 3 && strrchr(manifest, '.') != NULL; dots++) /* as in appendonly.aof.1.incr.aof */
        *strrchr(manifest, '.') = '\0';
    return (ends_with(name, ".aof") || ends_with(name, MANIFEST)) && !begins_with(name, "temp-") &&
           !blocker_is_at(path) && !blocker_is_at(path_in(manifest, "", "%s" MANIFEST, manifest));
}

/* Looks only into folders with likely names, because `dir` may be a home folder, or even the root. */
static bool is_append_data(const void *context, const char *name, char *path)
{
    const struct redis_dir *dir = context;
    char folder[DISK_PATH_MAX];
    snprintf(folder, sizeof folder, "%s", path);
    bool is_likely =
        strstr(name, "append") != NULL || strstr(name, "aof") != NULL || strcmp(name, dir->append_folder) == 0;
    return (ends_with(name, ".aof") && !blocker_is_at(path)) ||
           (is_likely && find_in(folder, is_append_file, NULL, path));
}

/* ---- The node's folder ---- */

/* The folder's name must not end in .rdb, or it would look like a dump. */
static void name_own_folder(const struct redis_dir *dir, char data_dir[DISK_PATH_MAX])
{
    char name[DISK_PATH_MAX];
    bool has_ending = ends_with(dir->dump, ".rdb");
    snprintf(name, sizeof name, "%c%.*s", has_ending ? '-' : '_',
             (int)(strlen(dir->dump) - (has_ending ? strlen(".rdb") : 0)), dir->dump);
    for (char *slash; (slash = strchr(name, '/')) != NULL;)
        *slash = '_';
    path_in(data_dir, dir->path, REDIS_DIR_FOLDER "%s", name);
}

static bool may_use_first_folder(const struct redis_dir *dir, const char *first)
{
    char owner[OWNER_MAX], path[DISK_PATH_MAX];
    if (read_owner(first, owner)[0] != '\0')
        return names_our_dump(owner, dir);
    return redis_dir_has_node(first) || has_usual_dump(dir) || !find_in(dir->path, is_other_dump, dir, path);
}

void redis_dir_choose(const struct redis_dir *dir, char data_dir[DISK_PATH_MAX])
{
    char first[DISK_PATH_MAX];
    name_own_folder(dir, data_dir);
    if (!redis_dir_has_node(data_dir) && may_use_first_folder(dir, path_in(first, dir->path, REDIS_DIR_FOLDER)))
        strcpy(data_dir, first);
}

/* ---- A node that has its data ---- */

/* Warns if a Redis has run in the folder since the node's data was made, or if a user has put a dump there. */
static void warn_if_newer(const char *source, const char *data_dir)
{
    if (redis_dir_is_newer(source, data_dir))
        notice_warn("%s has changed since %s was created, but it is not imported again. To replace the "
                    "node's data with it, stop the node and move that data directory elsewhere",
                    source, data_dir);
}

static bool is_unused_owner_of_our_append_files(const void *dir, const char *name, char *path)
{
    return is_owner_of_our_append_files(dir, name, path) && redis_dir_has_node(path) && !is_in_use(path);
}

/* Refuses a node that would begin to use append-only files with which Redis would load the data of a stopped node. */
static bool check_predecessor(const struct redis_dir *dir, const char *data_dir, struct mailraft_error *err)
{
    char old[DISK_PATH_MAX];
    if (!dir->is_standalone || !dir->is_append_only ||
        (redis_dir_has_node(data_dir) && !owner_says(dir, data_dir, "no\n")) ||
        !find_in(dir->path, is_unused_owner_of_our_append_files, dir, old))
        return true;
    if (redis_dir_has_node(data_dir))
        return error_raise(err, &LOCKED_ERROR,
                           "%s has the data of a server with another dbfilename, but the same append-only files. If "
                           "that data is obsolete, move it and those files elsewhere. Otherwise set another "
                           "--appendfilename",
                           old);
    bool is_first = ends_with(old, "/" REDIS_DIR_FOLDER);
    return error_raise(err, &LOCKED_ERROR,
                       "%s has the data of a server with another dbfilename. If this is the same server, write %s on "
                       "the first line of %s" OWNER "%s%s. For a second server, set its own --appendfilename",
                       old, dir->dump, basename(old),
                       is_first ? "" : ", and rename that file and the directory to begin with ",
                       is_first ? "" : basename((char *)data_dir));
}

static bool is_written_after_import(const char *append_data, const char *data_dir)
{
    char identity[DISK_PATH_MAX];
    return is_later(latest_of(append_data, modified_of), modified_of(path_in(identity, data_dir, "identity")));
}

/* Returns whether append-only data has appeared after any import: the node began without appendonly, or has placed its
 * blockers since. Otherwise it may be the imported data, which the node was unable to block. */
static bool is_past_import(const struct redis_dir *dir, const char *data_dir, const char *append_data)
{
    char path[DISK_PATH_MAX];
    return owner_says(dir, data_dir, "no\n") || owner_says(dir, data_dir, BLOCKED) ||
           (blocker_is_at(single_file_of(dir, path)) && is_written_after_import(append_data, data_dir));
}

/* Returns the path of a file that Redis would load, and that somebody has put there for that purpose, or NULL. */
static const char *find_restored(const struct redis_dir *dir, const char *data_dir, const char *append_data,
                                 char path[DISK_PATH_MAX])
{
    if (!dir->is_append_only)
        return dump_record_origin(path_in(path, dir->path, "%s", dir->dump), data_dir) == DUMP_FOREIGN ? path : NULL;
    if (append_data != NULL)
        return is_past_import(dir, data_dir, append_data) ? append_data : NULL;
    return find_copy(dir, data_dir, path) && dump_record_is_copy_foreign(path, data_dir) ? path : NULL;
}

/* append_data: NULL if there is none. */
static bool check_beside_node(const struct redis_dir *dir, const char *data_dir, const char *append_data,
                              struct mailraft_error *err)
{
    char owner[OWNER_MAX], dump[DISK_PATH_MAX];
    if (append_data != NULL && dir->is_append_only && read_owner(data_dir, owner)[0] != '\0' &&
        !names_our_append_files(owner, dir, ""))
        return error_raise(err, &LOCKED_ERROR,
                           "%s belongs to a different server, which does not use the append-only data %s. Give this "
                           "server its own --dbfilename. If it is in fact the same server, remove %s" OWNER,
                           data_dir, append_data, data_dir);
    const char *restored = dir->is_standalone ? find_restored(dir, data_dir, append_data, dump) : NULL;
    const char *kind = dir->is_append_only ? "append-only data" : "dump";
    if (restored != NULL && access(restored, R_OK) != 0 && errno == EACCES)
        return error_raise(err, &LOCKED_ERROR,
                           "Couldn't read %s to check that it is this node's %s: Permission denied. Make the node's "
                           "user the owner of the file and its directory, or move the file elsewhere",
                           restored, kind);
    if (restored != NULL)
        return error_raise(err, &LOCKED_ERROR,
                           "%s is not the %s that this node last imported or wrote. To load it, move the data "
                           "directory %s elsewhere. To keep the node's data, move the %s elsewhere",
                           restored, kind, data_dir, kind);
    if (dump_record_origin(path_in(dump, dir->path, "%s", dir->dump), data_dir) != DUMP_OWN)
        warn_if_newer(dump, data_dir);
    if (append_data != NULL)
        warn_if_newer(append_data, data_dir);
    return true;
}

/* Describes the folder above a data folder with the usual name. Returns false if it has another name. */
static bool guess_dir(const char *data_dir, struct redis_dir *dir)
{
    char path[DISK_PATH_MAX];
    snprintf(path, sizeof path, "%s", data_dir);
    snprintf(dir->path, sizeof dir->path, "%s", dirname(path));
    redis_dir_complete(dir);
    return ends_with(data_dir, "/" REDIS_DIR_FOLDER);
}

static bool is_being_written(const void *beginning, const char *name, char *path)
{
    return begins_with(name, beginning) && blocker_finds_writer(path);
}

bool redis_dir_uses_append_files(const struct redis_dir *dir, const char *data_dir)
{
    char path[DISK_PATH_MAX];
    if (!dir->is_standalone || dir->is_append_only)
        return dir->is_standalone;
    return blocker_is_at(manifest_of(dir, path)) && !are_append_files_taken(dir, data_dir) &&
           (find_copy(dir, data_dir, path) || owner_says(dir, data_dir, "yes\n"));
}

/* Returns whether the node may put blockers in the place of its append-only files. It may if there are none, or if it
 * has imported them, and no Redis has written them since or still has them open. */
static bool may_block(const struct redis_dir *dir, const char *data_dir)
{
    char path[DISK_PATH_MAX], other[DISK_PATH_MAX];
    if (!redis_dir_uses_append_files(dir, data_dir) || blocker_finds_writer(single_file_of(dir, path)) ||
        find_in(path_in(other, dir->path, "%s", dir->append_folder), is_being_written, dir->append_file, path))
        return false;
    return !find_append_data(dir, path) ||
           (owner_says(dir, data_dir, "yes\n") && !are_append_files_taken(dir, data_dir) &&
            (!redis_dir_has_node(data_dir) || !is_written_after_import(path, data_dir)));
}

/* The owner file stays as it is if `dir` itself is read-only. */
static bool block(const struct redis_dir *dir, const char *data_dir, struct mailraft_error *err)
{
    char manifest[DISK_PATH_MAX], single_file[DISK_PATH_MAX];
    struct mailraft_error ignored;
    if (!blocker_place(manifest_of(dir, manifest), single_file_of(dir, single_file), err))
        return false;
    if (!owner_says(dir, data_dir, BLOCKED) && !are_append_files_taken(dir, data_dir))
        write_owner(dir, data_dir, true, &ignored);
    return true;
}

bool redis_dir_prepare_copy(const struct redis_dir *dir, const char *data_dir, struct mailraft_error *err)
{
    if (are_append_files_taken(dir, data_dir) || !may_block(dir, data_dir))
        return error_raise(err, &STORAGE_ERROR,
                           "another server uses the append-only files in %s. Move them elsewhere, or set another "
                           "appendfilename",
                           dir->append_folder);
    return block(dir, data_dir, err);
}

void redis_dir_protect(const struct redis_dir *dir, const char *data_dir)
{
    char dump[DISK_PATH_MAX], copy[DISK_PATH_MAX];
    struct mailraft_error err;
    if (may_block(dir, data_dir) && !block(dir, data_dir, &err))
        notice_warn("a Redis that is started in %s would miss this node's data: %s. See \"Back to "
                    "Redis\" in redis-server.md in the manual",
                    dir->path, err.message);
    dump_record_open(path_in(dump, dir->path, "%s", dir->dump), redis_dir_copy(dir, copy), data_dir);
    if (dump_record_note_loss(dump, data_dir))
        notice_warn("%s has disappeared, but the node still has its data. To start empty, stop the "
                    "node and delete %s",
                    dump, data_dir);
}

void redis_dir_find_outdated(const struct redis_dir *dir, const char *data_dir, bool writes_dump,
                             struct outdated_files *files)
{
    char *append_data = files->paths[0], *dump = files->paths[1];
    struct redis_dir guessed = {.is_append_only = false};
    if (dir->path[0] == '\0')
        dir = guess_dir(data_dir, &guessed) ? &guessed : NULL;
    bool is_outdated =
        dir != NULL && (find_append_data(dir, append_data) ? !may_block(dir, data_dir) || access(dir->path, W_OK) != 0
                                                           : !writes_dump && find_copy(dir, data_dir, append_data));
    if (!is_outdated || are_append_files_taken(dir, data_dir))
        append_data[0] = '\0';
    bool is_recorded = dump_record_path(data_dir, dump) && dump_record_is_own(dump, data_dir);
    if (writes_dump || (!is_recorded && (dir == NULL || !may_exist(path_in(dump, dir->path, "%s", dir->dump)))))
        dump[0] = '\0';
}

void redis_dir_warn_of_outdated(const struct outdated_files *files)
{
    for (int i = 0; i < OUTDATED_COUNT; i++)
        if (files->paths[i][0] != '\0')
            notice_warn("mailraft does not update %s, so a backup or a Redis server that reads it "
                        "would get stale data. See \"Backups\" and \"Back to Redis\" in redis-server.md in the manual",
                        files->paths[i]);
}

/* ---- A node without data ---- */

/* Refuses append-only data that an earlier node has left behind, while it renewed only the dump. */
static bool check_append_data(const struct redis_dir *dir, const char *append_data, struct mailraft_error *err)
{
    char dump[DISK_PATH_MAX];
    path_in(dump, dir->path, "%s", dir->dump);
    return !dump_is_from_mailraft(dump) || !is_later(modified_of(dump), latest_of(append_data, modified_of)) ||
           error_raise(err, &LOCKED_ERROR,
                       "%s is older than %s, which mailraft wrote. To import the dump, move the append-only files "
                       "elsewhere. To import the append-only files, move the dump elsewhere",
                       append_data, dump);
}

static bool check_strays(const struct redis_dir *dir, bool has_dump, struct mailraft_error *err)
{
    char path[DISK_PATH_MAX], owner[DISK_PATH_MAX];
    bool is_append = find_in(dir->path, is_append_data, dir, path);
    bool is_certain = is_append || (!has_dump && find_in(dir->path, is_other_dump, dir, path));
    if (!is_certain && (has_dump || !find_in(dir->path, is_dump_by_content, NULL, path)))
        return true;
    if (!is_certain || dir->has_given_names || find_in(dir->path, is_other_owner, dir, owner)) {
        notice_warn("the node starts %s. It does not import %s, because that file name is not in its "
                    "config",
                    has_dump ? "with the data from its dump file" : "empty", path);
        return true;
    }
    if (is_append)
        return error_raise(err, &LOCKED_ERROR,
                           "%s is a Redis append-only file, which may be newer than a dump. To import it, add "
                           "--appendonly yes and the --appendfilename and --appenddirname that Redis used. If it "
                           "belongs to another server, add --dbfilename %s",
                           path, dir->dump);
    return error_raise(err, &LOCKED_ERROR,
                       "%s looks like a Redis data file. To import it, add --dbfilename '%s'. To start with an empty "
                       "dataset, add --dbfilename %s",
                       path, strrchr(path, '/') + 1, dir->dump);
}

/* Refuses a new node if the blockers show that an earlier node has had data which no file here contains. */
static bool check_blockers(const struct redis_dir *dir, const char *data_dir, struct mailraft_error *err)
{
    char dump[DISK_PATH_MAX], path[DISK_PATH_MAX], other[DISK_PATH_MAX];
    if (dump_is_from_mailraft(path_in(dump, dir->path, "%s", dir->dump)) || are_append_files_taken(dir, data_dir))
        return true;
    if (blocker_hides_original(manifest_of(dir, path)) || blocker_hides_original(single_file_of(dir, path)))
        return error_raise(
            err, &LOCKED_ERROR,
            "%s" BLOCKER_ORIGINAL " is from a Redis whose data was imported earlier. To import it again, "
            "follow \"Return to the original files\" in redis-server.md in the manual. Otherwise move it "
            "elsewhere",
            path);
    return may_exist(dump) || !(blocker_is_at(manifest_of(dir, path)) || blocker_is_at(single_file_of(dir, path))) ||
           find_in(dir->path, may_own_our_blockers, dir, other) ||
           error_raise(err, &LOCKED_ERROR,
                       "%s only marks the directory of an earlier mailraft node, and there is no data to import. Put "
                       "back that node's data directory or its %s. To start empty, move %s and %s elsewhere",
                       path, dir->dump, dir->append_folder, dir->append_file);
}

/* Each dump renews the copy, so they differ after BGREWRITEAOF, or if one of them was restored. */
static bool check_copy(const struct redis_dir *dir, const char *copy, struct mailraft_error *err)
{
    char dump[DISK_PATH_MAX];
    return !may_exist(path_in(dump, dir->path, "%s", dir->dump)) ||
           fingerprints_match(fingerprint_of(dump), fingerprint_of(copy)) ||
           error_raise(err, &LOCKED_ERROR,
                       "%s differs from %s. To import the dump, move the append-only files elsewhere. To import the "
                       "append-only files, move the dump elsewhere",
                       copy, dump);
}

bool redis_dir_find_source(const struct redis_dir *dir, const char *data_dir, char source[DISK_PATH_MAX],
                           struct mailraft_error *err)
{
    char path[DISK_PATH_MAX], owner[DISK_PATH_MAX];
    bool has_append_data = find_append_data(dir, path);
    bool is_taken = has_append_data && find_in(dir->path, is_owner_of_our_append_files, dir, owner);
    has_append_data &= !is_taken || dir->is_append_only;
    source[0] = '\0';
    if (redis_dir_has_node(data_dir))
        return check_predecessor(dir, data_dir, err) &&
               check_beside_node(dir, data_dir, has_append_data && !is_taken ? path : NULL, err);
    if (redis_dir_has_node(dir->path))
        return error_raise(err, &LOCKED_ERROR,
                           "%s is itself a node's data directory. Start that node with its JSON config or, if it is a "
                           "standalone node, with the parent directory as --dir",
                           dir->path);
    if (!check_predecessor(dir, data_dir, err))
        return false;
    if (!has_append_data && find_copy(dir, data_dir, path))
        return check_copy(dir, strcpy(source, path), err);
    if (has_append_data ? !check_append_data(dir, path, err) : !check_blockers(dir, data_dir, err))
        return false;
    if (has_append_data && !dir->is_append_only)
        return error_raise(
            err, &LOCKED_ERROR,
            "%s is a Redis append-only file, which may be newer than a dump. To import it, add --appendonly yes. If it "
            "is outdated or belongs to another server, set --appendfilename to an unused name",
            path);
    if (has_append_data && is_taken)
        return error_raise(
            err, &LOCKED_ERROR,
            "The append-only file %s was already imported into the data directory %s, which belongs to a server with a "
            "different dbfilename. If that is another server, start this one with an --appendfilename that no file has "
            "yet. To import the file again for this server, stop the other one and move its data directory elsewhere",
            path, owner);
    bool has_source = has_append_data || may_exist(path_in(path, dir->path, "%s", dir->dump));
    if (!has_append_data && !check_strays(dir, has_source, err))
        return false;
    strcpy(source, has_source ? path : "");
    return true;
}

bool redis_dir_check_config(const char *data_dir, struct mailraft_error *err)
{
    char source[DISK_PATH_MAX], owner[OWNER_MAX];
    struct redis_dir dir = {.is_append_only = true};
    if (!guess_dir(data_dir, &dir))
        return true;
    dir.has_given_names = true; /* strays get only a warning */
    if (read_owner(data_dir, owner)[0] != '\0' && !names_our_dump(owner, &dir))
        notice_warn("%s belongs to the server with dbfilename %.*s", data_dir, (int)strcspn(owner, "\n"), owner);
    if (redis_dir_has_node(data_dir))
        return true;
    return redis_dir_find_source(&dir, data_dir, source, err) &&
           (source[0] == '\0' || error_raise(err, &LOCKED_ERROR,
                                             "the node would start empty, although there is Redis data in %s. To "
                                             "import that data, generate the config again with --print-config and the "
                                             "flags that Redis used. To start empty, choose another data_dir",
                                             source));
}

/* ---- Becoming the owner ---- */

/* A node whose disk is busy ends its connections before it can give up its folder. After SHUTDOWN, a script may start
 * the next node as soon as it sees that. */
static void await_predecessor(const char *data_dir)
{
    for (int waited_ms = 0; waited_ms < PREDECESSOR_MS && is_in_use(data_dir); waited_ms += LOOK_MS)
        poll(NULL, 0, LOOK_MS);
}

/* Claims a folder that has data and no owner. The folder opens even if that fails, as in a `dir` that is read-only. */
static void adopt(const struct redis_dir *dir, const char *data_dir)
{
    char path[DISK_PATH_MAX];
    struct mailraft_error ignored;
    if (is_in_use(data_dir))
        return;
    write_owner(dir, data_dir, false, &ignored);
    if (find_in(dir->path, is_other_dump, dir, path) ||
        (!has_usual_dump(dir) && !may_exist(path_in(path, dir->path, "%s", dir->dump))))
        notice_warn(
            "%s does not record its server, so it is assumed to belong to this one (dbfilename "
            "%s). That is correct unless several servers share this --dir. If the data is another server's, stop this "
            "node, delete the file %s" OWNER
            ", move aside any data directory that the other server has created since, and start that server first",
            data_dir, dir->dump, data_dir);
}

static bool claim(const struct redis_dir *dir, const char *data_dir, struct mailraft_error *err)
{
    char owner[OWNER_MAX], first[DISK_PATH_MAX];
    if (!begins_with(data_dir, path_in(first, dir->path, REDIS_DIR_FOLDER))) /* a JSON config names another place */
        return true;
    bool has_node = redis_dir_has_node(data_dir), has_owner = read_owner(data_dir, owner)[0] != '\0';
    if (has_owner && !names_our_dump(owner, dir))
        return error_raise(err, &LOCKED_ERROR,
                           "%s belongs to the server with dbfilename %.*s. Give this server another data_dir. If it is "
                           "in fact the same server, remove %s" OWNER,
                           data_dir, (int)strcspn(owner, "\n"), owner, data_dir);
    /* The warning stays for as long as a forgotten --dbfilename may be the cause. */
    if (strcmp(data_dir, first) != 0 && redis_dir_has_node(first) && (!has_node || !dir->has_given_names))
        notice_warn("%s contains the data of a server with a different dbfilename, so this server uses "
                    "%s",
                    first, data_dir);
    if (has_node && !has_owner)
        adopt(dir, data_dir);
    if (has_node || has_owner || write_owner(dir, data_dir, false, err) ||
        may_exist(data_dir)) /* only the folder itself may be writable */
        return true;
    if (err->os_errno != ENOSPC && err->os_errno != EDQUOT && err->os_errno != EIO)
        err->class = &LOCKED_ERROR;
    return false;
}

/* The lock keeps servers that start together from choosing the same folder. Without it, as on some network file
 * systems, the second one fails at that folder's own lock. The sync also serves a takeover that was killed right after
 * its rename. */
bool redis_dir_settle(const struct redis_dir *dir, bool chooses, char data_dir[DISK_PATH_MAX],
                      char source[DISK_PATH_MAX], struct mailraft_error *err)
{
    int fd = open(dir->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 && !redis_dir_has_node(data_dir))
        return error_raise_os(err, &LOCKED_ERROR, "Couldn't open %s", dir->path);
    flock(fd, LOCK_EX);
    if (chooses) {
        redis_dir_choose(dir, data_dir);
        await_predecessor(data_dir);
    }
    bool good = redis_dir_find_source(dir, data_dir, source, err) && claim(dir, data_dir, err);
    if (fd >= 0)
        close(fd);
    return good && (disk_sync_folder(dir->path, err) || err->os_errno != EIO); /* `dir` may be read-only, or full */
}
