#include "tool/node_command.h"

#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/memory.h"
#include "config/address.h"

#define HOST "{host}"
#define ID   "{id}"

static bool mentions(const struct tool *tool, const char *placeholder)
{
    for (int i = 0; i < tool->count; i++)
        if (strstr(tool->arguments[i], placeholder) != NULL)
            return true;
    return false;
}

/* Leaves out the port, and the brackets of IPv6. */
static const char *host_of(const struct json_object *member, char host[ADDRESS_TEXT_MAX])
{
    const char *address = text_at(member, "peer"), *colon = strrchr(address, ':');
    int brackets = address[0] == '[';
    snprintf(host, ADDRESS_TEXT_MAX, "%.*s", colon != NULL ? (int)(colon - address) - 2 * brackets : 0,
             address + brackets);
    return host;
}

/* The cluster supplies the names, and ssh passes its words to a shell. */
static bool is_safe(const char *host)
{
    static const char SAFE[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._:-";
    return host[0] != '\0' && host[0] != '-' && host[strspn(host, SAFE)] == '\0';
}

bool node_command_check(struct tool *tool, const struct json_object *members)
{
    char host[ADDRESS_TEXT_MAX], other_host[ADDRESS_TEXT_MAX];
    if (item_at(members, 1) != NULL && !mentions(tool, HOST) && !mentions(tool, ID))
        return error_raise(&tool->err, &CONFIG_ERROR,
                           "the command needs " HOST " or " ID ", to say which node it restarts");
    JSON_FOR_EACH (member, mentions(tool, HOST) ? members : NULL) {
        if (!is_safe(host_of(member, host)))
            return error_raise(&tool->err, &CONFIG_ERROR,
                               "the host name of node %" PRId64
                               " could be taken for an option or for shell syntax; use " ID,
                               number_at(member, "id"));
        JSON_FOR_EACH (other, mentions(tool, ID) ? NULL : members)
            if (other != member && strcasecmp(host, host_of(other, other_host)) == 0)
                return error_raise(&tool->err, &CONFIG_ERROR,
                                   "several nodes share the host %s, so the command needs " ID, host);
    }
    return true;
}

/* Returns the word for memory_free(). */
static char *fill_in(const char *word, const struct json_object *member)
{
    char host[ADDRESS_TEXT_MAX];
    struct mailraft_buffer text = {};
    while (*word != '\0')
        if (strncmp(word, HOST, strlen(HOST)) == 0) {
            buffer_print(&text, "%s", host_of(member, host));
            word += strlen(HOST);
        } else if (strncmp(word, ID, strlen(ID)) == 0) {
            buffer_print(&text, "%" PRId64, number_at(member, "id"));
            word += strlen(ID);
        } else {
            mailraft_buffer_put(&text, word++, 1);
        }
    mailraft_buffer_put(&text, "", 1);
    char *filled = strcpy(memory_new(text.size), (const char *)text.bytes);
    buffer_fini(&text);
    return filled;
}

void node_command_show(const struct tool *tool, const struct json_object *member, struct mailraft_buffer *line)
{
    static char quoted[TOOL_QUOTED_MAX];
    for (int i = 0; i < tool->count; i++) {
        char *text = fill_in(tool->arguments[i], member);
        buffer_print(line, "%s%s", i > 0 ? " " : "", strlen(text) < DISK_PATH_MAX ? tool_quote(text, quoted) : "...");
        memory_free(text);
    }
    mailraft_buffer_put(line, "", 1);
}

/* Standard output belongs to the result. Returns 0, or an errno. */
static int spawn(pid_t *pid, char *const *words)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGPIPE);
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, STDERR_FILENO, STDOUT_FILENO);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigdefault(&attributes, &signals);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
    int failure = posix_spawnp(pid, words[0], &actions, &attributes, words, environ);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    return failure;
}

bool node_command_run(struct tool *tool, const struct json_object *member)
{
    char **words = memory_new(((size_t)tool->count + 1) * sizeof(char *));
    pid_t pid;
    int status = 0;
    for (int i = 0; i < tool->count; i++)
        words[i] = fill_in(tool->arguments[i], member);
    signal(SIGCHLD, SIG_DFL);
    fflush(NULL);
    int failure = spawn(&pid, words);
    bool good = false;
    if (failure != 0)
        error_raise(&tool->err, &SERVER_ERROR, "Couldn't run %s: %s", words[0], strerror(failure));
    else if (waitpid(pid, &status, 0) != pid || WIFSIGNALED(status))
        error_raise(&tool->err, &SERVER_ERROR, "The command was killed");
    else
        good = WEXITSTATUS(status) == 0 ||
               error_raise(&tool->err, &SERVER_ERROR, "The command exited with status %d", WEXITSTATUS(status));
    for (int i = 0; i < tool->count; i++)
        memory_free(words[i]);
    memory_free((void *)words);
    return good;
}
