/* leader CONFIG FILE - runs a job ten times a second, but only on the leader. The job writes to a file that all share.
 *
 * A leader may be paused after it has checked its role, and go on when another one leads. So the file keeps the highest
 * term that has written to it, and refuses lower ones. A database would do that with UPDATE ... WHERE term <= $term. */
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include <mailraft/node.h>

/* Writes to the file, unless a later leader has done so. Returns what has happened. */
static const char *write_fenced(const char *path, uint64_t term, int32_t id)
{
    char text[64] = "";
    const char *result = "failed";
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0666);
    if (fd < 0)
        return result;
    if (flock(fd, LOCK_EX) == 0 && pread(fd, text, sizeof text - 1, 0) >= 0) {
        uint64_t highest = strtoull(text, NULL, 10);
        int size = snprintf(text, sizeof text, "%20" PRIu64 " by node %10" PRId32 "\n", term, id);
        if (term < highest)
            result = "fenced off";
        else if (pwrite(fd, text, (size_t)size, 0) == size && fsync(fd) == 0)
            result = "done";
    }
    close(fd);
    return result;
}

static void on_change(void *context, struct mailraft_node *node, const struct mailraft_state *state)
{
    (void)context, (void)node;
    if (state->has_caught_up)
        printf("leading in term %" PRIu64 "\n", state->term);
    else if (state->role == MAILRAFT_ROLE_LEADER)
        printf("elected in term %" PRIu64 ", and catching up\n", state->term);
    else if (state->leader_id != 0)
        printf("following node %" PRId32 " in term %" PRIu64 "\n", state->leader_id, state->term);
    else
        printf("no leader\n");
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: leader CONFIG FILE\n");
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    sigset_t ends; /* signals are the program's own business */
    sigemptyset(&ends);
    sigaddset(&ends, SIGINT);
    sigaddset(&ends, SIGTERM);
    sigprocmask(SIG_BLOCK, &ends, NULL);

    struct mailraft_error err;
    struct mailraft_options options;
    memset(&options, 0, sizeof options);
    options.size = sizeof options;
    options.config_path = argv[1];
    options.on_change = on_change;
    options.tells_caught_up = true;
    struct mailraft_node *node = mailraft_node_open(&options, &err);

    const struct timespec period = {0, 100000000};
    while (node != NULL && sigtimedwait(&ends, NULL, &period) < 0) {
        struct mailraft_state state = mailraft_node_state(node);
        if (state.role == MAILRAFT_ROLE_STOPPED)
            break;
        if (state.has_caught_up) /* it leads, and a machine would show all that earlier leaders have done */
            printf("job in term %" PRIu64 ": %s\n", state.term, write_fenced(argv[2], state.term, state.id));
    }
    if (node != NULL && mailraft_node_close(node, &err))
        return 0;
    fprintf(stderr, "leader: %s\n", err.message);
    return 1;
}
