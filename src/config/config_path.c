#include "config/config_path.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/line.h"
#include "base/memory.h"

#define SHOWN_MAX 200 /* bytes of a path in a message */

/* ---- Joining ---- */

/* Finds the folder that a file is in: absolute, and without symbolic links. */
static bool folder_of(const char *path, char folder[PATH_MAX], struct mailraft_error *err)
{
    char *copy = memory_new(strlen(path) + 1);
    const char *name = dirname(strcpy(copy, path));
    bool good = realpath(name, folder) != NULL ||
                error_raise_os(err, &CONFIG_ERROR, "Couldn't find the directory \"%.200s\"", name);
    memory_free(copy);
    return good;
}

/* Joins the config's folder and a path, with the id in the place of each {id}. Each "../" at the beginning takes a part
 * off the folder, which is right because there are no symbolic links in it. */
static bool join(const struct config_paths *paths, const char *text, char whole[CONFIG_PATH_MAX],
                 struct mailraft_error *err)
{
    char folder[PATH_MAX];
    if (!folder_of(paths->config_file, folder, err))
        return false;
    if (text[0] == '/' || strcmp(folder, "/") == 0)
        folder[0] = '\0';
    for (; strncmp(text, "./", 2) == 0 || strncmp(text, "../", 3) == 0; text = strchr(text, '/') + 1)
        if (text[1] == '.' && folder[0] != '\0')
            *strrchr(folder, '/') = '\0';
    int length = snprintf(whole, CONFIG_PATH_MAX, "%s%s", folder, text[0] == '/' ? "" : "/");
    for (const char *mark; length < CONFIG_PATH_MAX && (mark = strstr(text, "{id}")) != NULL; text = mark + 4)
        length +=
            snprintf(whole + length, (size_t)(CONFIG_PATH_MAX - length), "%.*s%d", (int)(mark - text), text, paths->id);
    if (length < CONFIG_PATH_MAX)
        length += snprintf(whole + length, (size_t)(CONFIG_PATH_MAX - length), "%s", text);
    return length < CONFIG_PATH_MAX ||
           error_raise(err, &CONFIG_ERROR, "is too long; the full path must be shorter than %d bytes", CONFIG_PATH_MAX);
}

/* ---- ~ and $ ---- */

/* Returns the length of the $NAME or ${NAME} that a text begins with, or 0. */
static size_t variable_length(const char *text)
{
    if (text[0] != '$')
        return 0;
    bool has_braces = text[1] == '{';
    const char *name = text + 1 + has_braces;
    size_t length = strspn(name, CONFIG_VARIABLE_LETTERS);
    if (length == 0 || (name[0] >= '0' && name[0] <= '9') || (has_braces && name[length] != '}'))
        return 0;
    return length + (has_braces ? strlen("${}") : strlen("$"));
}

static bool has_variable(const char *text)
{
    while (*text != '\0' && variable_length(text) == 0)
        text++;
    return *text != '\0';
}

/* Returns the home folder of a user, which lies in `memory`, or NULL. name: empty for the user of this process. */
static const char *home_of(const char *name, char *memory, size_t size)
{
    struct passwd user, *found = NULL;
    if (name[0] == '\0')
        getpwuid_r(geteuid(), &user, memory, size, &found);
    else
        getpwnam_r(name, &user, memory, size, &found);
    return found != NULL ? found->pw_dir : NULL;
}

/* Joins a path whose first `length` bytes are ~, ~USER, $NAME or ${NAME}. */
static bool expand(const struct config_paths *paths, const char *text, size_t length, char whole[CONFIG_PATH_MAX],
                   struct mailraft_error *err)
{
    char name[CONFIG_PATH_MAX], memory[4 * PATH_MAX], expanded[2 * CONFIG_PATH_MAX], shown[SHOWN_MAX];
    size_t braces = text[0] == '$' && text[1] == '{';
    snprintf(name, sizeof name, "%.*s", (int)(length - 1 - 2 * braces), text + 1 + braces);
    bool is_own_home = strcmp(name, text[0] == '~' ? "" : "HOME") == 0;
    const char *value = is_own_home ? getenv("HOME") : text[0] == '$' ? getenv(name) : NULL;
    if ((value == NULL || value[0] == '\0') && (is_own_home || text[0] == '~')) /* a service may have no $HOME */
        value = home_of(is_own_home ? "" : name, memory, sizeof memory);
    if (value == NULL || value[0] == '\0')
        return error_raise(err, &CONFIG_ERROR,
                           "\"%s\" begins with %s; use the full path, or prefix it with ./ if it is meant literally",
                           line_escape(text, shown, sizeof shown),
                           text[0] == '$' ? "a variable that is not set" : "the home directory of an unknown user");
    snprintf(expanded, sizeof expanded, "%s%s", strcmp(value, "/") == 0 && text[length] == '/' ? "" : value,
             text + length);
    return join(paths, expanded, whole, err);
}

/* Returns whether a path is a file, or a folder that is not empty. A folder that cannot be read may hold data, too. */
static bool is_in_use(const char *path)
{
    DIR *folder = opendir(path);
    if (folder == NULL)
        return errno == ENOTDIR ? access(path, F_OK) == 0 : errno != ENOENT;
    const struct dirent *entry;
    while ((entry = readdir(folder)) != NULL && (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0))
        ;
    bool has_entry = entry != NULL;
    closedir(folder);
    return has_entry;
}

static void warn(struct config_paths *paths, const char *key, const char *literal, const char *reason)
{
    char shown[SHOWN_MAX];
    size_t length = strlen(paths->warning);
    snprintf(paths->warning + length, sizeof paths->warning - length, "%s: %s is \"%s\", %s",
             length == 0 ? "A path is taken literally" : "; also", key, line_escape(literal, shown, sizeof shown),
             reason);
}

bool config_path_resolve(struct config_paths *paths, const char *key, const char *text, char whole[CONFIG_PATH_MAX],
                         struct mailraft_error *err)
{
    char path[CONFIG_PATH_MAX];
    size_t length = text[0] == '~' ? strcspn(text, "/") : variable_length(text);
    if (!join(paths, text, path, err))
        return error_prefix(err, "%s", key);
    if (length > 0 && is_in_use(path))
        warn(paths, key, path, "because that is in use; move it, or put ./ before the path");
    else if (length > 0 && !expand(paths, text, length, path, err))
        return error_prefix(err, "%s", key);
    else if (has_variable(text + (strncmp(text, "./$", 3) == 0 ? 3 : length)))
        warn(paths, key, path, "because only the beginning of a path may be a variable");
    strcpy(whole, path);
    return true;
}
