/* counter CONFIG - a replicated counter. Type a number to add it, or "get". The end of the input stops the node.
 *
 * Commands and answers are a uint64_t in this machine's byte order. Without snapshots, the log grows for ever. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <mailraft/node.h>

#define TIMEOUT_MS 30000

/* Turns a request into a command, on the leader. */
static bool prepare(void *context, const struct mailraft_proposal *proposal, struct mailraft_buffer *command)
{
    (void)context;
    if (proposal->size != sizeof(uint64_t) || proposal->room != MAILRAFT_ROOM_ENOUGH)
        return false;
    mailraft_buffer_put(command, proposal->request, proposal->size);
    return true;
}

/* Applies committed commands, on every node. */
static bool apply(void *context, const struct mailraft_entry *const *entries, size_t count,
                  struct mailraft_standing *standing, struct mailraft_error *err)
{
    uint64_t *sum = (uint64_t *)context, number = 0;
    for (size_t i = 0; i < count; i++) {
        if (entries[i]->command == NULL)
            continue;
        if (entries[i]->size != sizeof number) {
            snprintf(err->message, sizeof err->message, "this is not the log of a counter");
            return false;
        }
        memcpy(&number, entries[i]->command, sizeof number);
        *sum += number;
        if (entries[i]->reply != NULL)
            mailraft_buffer_put(entries[i]->reply, sum, sizeof *sum);
    }
    memset(standing, 0, sizeof *standing);
    standing->deadline_us = MAILRAFT_NO_DEADLINE;
    standing->digest = *sum;
    return true;
}

static void read_sum(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    (void)query, (void)size, (void)time_us;
    mailraft_buffer_put(reply, context, sizeof(uint64_t));
}

static void run_line(struct mailraft_node *node, const char *line)
{
    struct mailraft_error err;
    struct mailraft_buffer answer = {NULL, 0, 0};
    uint64_t number = strtoull(line, NULL, 10);
    enum mailraft_outcome outcome =
        number == 0 ? mailraft_node_read(node, NULL, 0, TIMEOUT_MS, &answer, &err)
                    : mailraft_node_propose(node, &number, sizeof number, TIMEOUT_MS, &answer, &err);
    if (outcome == MAILRAFT_OUTCOME_DONE) {
        memcpy(&number, answer.bytes, sizeof number);
        printf("sum %" PRIu64 " (node %" PRId32 " leads)\n", number, mailraft_node_state(node).leader_id);
    } else { /* after MAILRAFT_OUTCOME_UNCERTAIN, trying again might add the number twice */
        printf("error: %s\n", err.message);
    }
    fflush(stdout);
    mailraft_buffer_free(&answer);
}

int main(int argc, char **argv)
{
    static uint64_t sum;
    static struct mailraft_machine machine; /* static, so all zeros in C and in C++ */
    machine.size = sizeof machine;
    machine.context = &sum;
    machine.prepare = prepare;
    machine.apply = apply;
    machine.read = read_sum;

    static struct mailraft_options options;
    options.size = sizeof options;
    options.config_path = argc == 2 ? argv[1] : "counter.json";
    options.machine = &machine;

    char line[100];
    struct mailraft_error err;
    struct mailraft_node *node = mailraft_node_open(&options, &err);
    while (node != NULL && fgets(line, sizeof line, stdin) != NULL)
        run_line(node, line);
    if (node != NULL && mailraft_node_close(node, &err))
        return 0;
    fprintf(stderr, "counter: %s\n", err.message);
    return 1;
}
