/* library-bench FOLDER - measures the library's proposals: threads that wait, and one thread that submits.
 *
 * Three nodes run in this process, with their data in FOLDER. The ways take turns, and a row shows the median. */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "mailraft/node.h"

#define NODES         3
#define FIRST_PORT    17101
#define THREADS_MAX   256
#define REQUEST_BYTES 64
#define ROUNDS        7
#define SLICE_S       1.0

static const char REQUEST[REQUEST_BYTES];
static struct mailraft_node *nodes[NODES], *asked;
static atomic_long done_count;
static atomic_bool is_over;

static void require(bool holds, const struct mailraft_error *err)
{
    if (holds)
        return;
    fprintf(stderr, "library-bench: %s\n", err->message);
    _exit(1);
}

static double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* ---- A machine without a state ---- */

static bool prepare(void *context, const struct mailraft_proposal *proposal, struct mailraft_buffer *command)
{
    (void)context;
    mailraft_buffer_put(command, proposal->request, proposal->size);
    return proposal->room == MAILRAFT_ROOM_ENOUGH;
}

static bool apply(void *context, const struct mailraft_entry *const *entries, size_t count,
                  struct mailraft_standing *standing, struct mailraft_error *err)
{
    (void)context, (void)err;
    for (size_t i = 0; i < count; i++)
        if (entries[i]->reply != NULL)
            mailraft_buffer_put(entries[i]->reply, &entries[i]->index, sizeof entries[i]->index);
    standing->deadline_us = MAILRAFT_NO_DEADLINE;
    return true;
}

static void read_nothing(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    (void)context, (void)query, (void)size, (void)time_us, (void)reply;
}

/* Node 1 leads afterwards. */
static void open_nodes(const char *folder)
{
    static const struct mailraft_machine MACHINE = {
        .size = sizeof MACHINE, .prepare = prepare, .apply = apply, .read = read_nothing};
    struct mailraft_error err;
    char config[5000];
    snprintf(config, sizeof config,
             "{\"data_dir\":\"%s/{id}\",\"election_timeout_ms\":{\"min\":2000,\"max\":3000},\"cluster\":{\"name\":"
             "\"bench\",\"members\":[{\"id\":1,\"peer\":\"127.0.0.1:%d\"},{\"id\":2,\"peer\":\"127.0.0.1:%d\"},"
             "{\"id\":3,\"peer\":\"127.0.0.1:%d\"}]}}",
             folder, FIRST_PORT, FIRST_PORT + 1, FIRST_PORT + 2);
    for (int i = 0; i < NODES; i++) {
        const struct mailraft_options options = {
            .size = sizeof options, .config_text = config, .id = i + 1, .machine = &MACHINE};
        require((nodes[i] = mailraft_node_open(&options, &err)) != NULL, &err);
    }
    require(mailraft_node_transfer(nodes[0], 1, 60000, &err) == MAILRAFT_OUTCOME_DONE, &err);
}

/* ---- The ways to propose ---- */

static void *propose(void *unused)
{
    struct mailraft_error err;
    struct mailraft_buffer answer = {.bytes = NULL};
    for (; !is_over; done_count++)
        require(mailraft_node_propose(asked, REQUEST, sizeof REQUEST, -1, &answer, &err) == MAILRAFT_OUTCOME_DONE,
                &err);
    mailraft_buffer_free(&answer);
    return unused;
}

static void *submit(void *unused)
{
    struct mailraft_error err;
    struct mailraft_receipt receipt = {.tag = NULL};
    struct pollfd ready = {.fd = mailraft_node_receipt_fd(asked, &err), .events = POLLIN};
    for (long open = 0; !is_over || open > 0;) {
        while (!is_over && mailraft_node_submit(asked, REQUEST, sizeof REQUEST, -1, NULL, &err))
            open++;
        poll(&ready, 1, 100);
        for (; mailraft_node_take_receipt(asked, &receipt); open--, done_count++)
            require(receipt.outcome == MAILRAFT_OUTCOME_DONE, &receipt.error);
    }
    mailraft_buffer_free(&receipt.answer);
    return unused;
}

static const struct way {
    const char *name;
    void *(*run)(void *unused);
    int threads;
} WAYS[] = {{"`mailraft_node_propose`, 256 threads", propose, THREADS_MAX},
            {"`mailraft_node_propose`, 1 thread", propose, 1},
            {"`mailraft_node_submit`, 1 thread", submit, 1}};
#define WAY_COUNT (sizeof WAYS / sizeof *WAYS)

static double rate_of(const struct way *way, struct mailraft_node *node)
{
    pthread_t threads[THREADS_MAX];
    asked = node;
    is_over = false;
    done_count = 0;
    double began_s = now_s();
    for (int i = 0; i < way->threads; i++)
        require(pthread_create(&threads[i], NULL, way->run, NULL) == 0,
                &(struct mailraft_error){.message = "no thread"});
    usleep((useconds_t)(SLICE_S * 1e6));
    is_over = true;
    for (int i = 0; i < way->threads; i++)
        pthread_join(threads[i], NULL);
    return (double)done_count / (now_s() - began_s);
}

static int compare(const void *left, const void *right)
{
    double one = *(const double *)left, other = *(const double *)right;
    return (one > other) - (one < other);
}

static double median(double rates[ROUNDS])
{
    qsort(rates, ROUNDS, sizeof *rates, compare);
    return rates[ROUNDS / 2];
}

int main(int argc, char **argv)
{
    static double rates[WAY_COUNT][2][ROUNDS];
    struct mailraft_error err = {.message = "needs a folder for the nodes' data"};
    require(argc == 2, &err);
    open_nodes(argv[1]);
    for (int round = 0; round < ROUNDS; round++)
        for (size_t way = 0; way < WAY_COUNT; way++)
            for (int node = 0; node < 2; node++)
                rates[way][node][round] = rate_of(&WAYS[way], nodes[node]);
    printf("| proposals per second | at the leader | to 256 threads | at a follower | to 256 threads |\n"
           "|---|---|---|---|---|\n");
    for (size_t way = 0; way < WAY_COUNT; way++) {
        printf("| %s |", WAYS[way].name);
        for (int node = 0; node < 2; node++)
            printf(" %.0f | %.2f |", median(rates[way][node]), median(rates[way][node]) / median(rates[0][node]));
        printf("\n");
    }
    for (int i = 0; i < NODES; i++)
        require(mailraft_node_close(nodes[i], &err), &err);
    return 0;
}
