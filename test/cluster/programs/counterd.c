/* counterd CONFIG [--rejoin-empty] - a node whose state machine is a counter (test/counter.h), for log_test.c. The
 * program uses only the public library.
 *
 * The state log goes to standard output. Each line of standard input gets one line on standard error:
 *
 *     LINE           is proposed:      Reply line=17 done=1 refused=0 other=0 bytes="42"
 *     times N LINE   is proposed N times, with one reply for all. It has the bytes of the last answer.
 *     show           shows this node:  Counter line=19 index=1019 commands=1002 value=1041 hash=...
 *                    The hash is over all entries up to the index, so nodes with the same index have the same hash.
 *
 * Threads:   the reader takes the lines. Many workers propose at the same time, so replies come in any order. The main
 *            thread waits for SIGTERM. */
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <mailraft/node.h>

#include "counter.h"

#define WORKERS    128
#define TIMEOUT_MS 120000
#define LINE_BYTES 200

struct job {
    struct job *next;
    uint64_t line;
    char request[LINE_BYTES];
    long times, begun, done, refused, other;
};

static struct mailraft_node *node;
static struct mailraft_machine counting; /* the counter's own machine, which takes no lock */

static pthread_mutex_t counter_mutex = PTHREAD_MUTEX_INITIALIZER; /* guards the next two */
static struct counter counter;
static uint64_t commands;

static pthread_mutex_t jobs_mutex = PTHREAD_MUTEX_INITIALIZER; /* guards all jobs, and what follows */
static pthread_cond_t jobs_changed = PTHREAD_COND_INITIALIZER;
static struct job *first_job, **jobs_end = &first_job; /* the jobs with proposals that have not begun */
static bool is_stopping;

/* ---- The machine ---- */

static bool apply(void *context, const struct mailraft_entry *const *entries, size_t count,
                  struct mailraft_standing *standing, struct mailraft_error *err)
{
    pthread_mutex_lock(&counter_mutex);
    bool is_known = counting.apply(context, entries, count, standing, err);
    for (size_t i = 0; i < count; i++)
        commands += entries[i]->command != NULL;
    pthread_mutex_unlock(&counter_mutex);
    return is_known;
}

static bool restore(void *context, const void *bytes, size_t size, bool first, bool last, struct mailraft_error *err)
{
    pthread_mutex_lock(&counter_mutex);
    bool is_valid = counting.restore(context, bytes, size, first, last, err);
    pthread_mutex_unlock(&counter_mutex);
    return is_valid;
}

static void show(uint64_t line)
{
    pthread_mutex_lock(&counter_mutex);
    fprintf(stderr,
            "Counter line=%" PRIu64 " index=%" PRIu64 " commands=%" PRIu64 " value=%" PRId64 " hash=%016" PRIx64 "\n",
            line, counter.index, commands, counter.value, counter.hash);
    pthread_mutex_unlock(&counter_mutex);
}

/* ---- The workers ---- */

/* Waits for a job, and begins one of its proposals. Returns NULL if the program stops. */
static struct job *begin_proposal(void)
{
    pthread_mutex_lock(&jobs_mutex);
    while (first_job == NULL && !is_stopping)
        pthread_cond_wait(&jobs_changed, &jobs_mutex);
    struct job *job = is_stopping ? NULL : first_job;
    if (job != NULL && ++job->begun == job->times)
        first_job = job->next;
    if (first_job == NULL)
        jobs_end = &first_job;
    pthread_mutex_unlock(&jobs_mutex);
    return job;
}

/* Counts an outcome. After the last one, prints the reply and frees the job. */
static void end_proposal(struct job *job, enum mailraft_outcome outcome, const struct mailraft_buffer *answer)
{
    pthread_mutex_lock(&jobs_mutex);
    job->done += outcome == MAILRAFT_OUTCOME_DONE;
    job->refused += outcome == MAILRAFT_OUTCOME_REFUSED;
    job->other += outcome != MAILRAFT_OUTCOME_DONE && outcome != MAILRAFT_OUTCOME_REFUSED;
    if (job->done + job->refused + job->other == job->times) {
        fprintf(stderr, "Reply line=%" PRIu64 " done=%ld refused=%ld other=%ld bytes=\"%.*s\"\n", job->line, job->done,
                job->refused, job->other, (int)answer->size, answer->size > 0 ? (const char *)answer->bytes : "");
        free(job);
    }
    pthread_mutex_unlock(&jobs_mutex);
}

static void *work(void *unused)
{
    struct mailraft_buffer answer = {NULL, 0, 0};
    struct mailraft_error err;
    for (struct job *job; (job = begin_proposal()) != NULL;)
        end_proposal(job, mailraft_node_propose(node, job->request, strlen(job->request), TIMEOUT_MS, &answer, &err),
                     &answer);
    mailraft_buffer_free(&answer);
    return unused;
}

static void stop_workers(pthread_t workers[WORKERS])
{
    pthread_mutex_lock(&jobs_mutex);
    is_stopping = true;
    pthread_cond_broadcast(&jobs_changed);
    pthread_mutex_unlock(&jobs_mutex);
    mailraft_node_stop(node);
    for (int i = 0; i < WORKERS; i++)
        pthread_join(workers[i], NULL);
}

/* ---- The reader ---- */

static void add_job(uint64_t line, char *text)
{
    struct job *job = calloc(1, sizeof *job);
    if (job == NULL)
        abort();
    job->line = line;
    job->times = strncmp(text, "times ", strlen("times ")) == 0 ? strtol(text + strlen("times "), &text, 10) : 1;
    snprintf(job->request, sizeof job->request, "%s", text + strspn(text, " "));
    pthread_mutex_lock(&jobs_mutex);
    *jobs_end = job;
    jobs_end = &job->next;
    if (job->times > 1)
        pthread_cond_broadcast(&jobs_changed);
    else
        pthread_cond_signal(&jobs_changed);
    pthread_mutex_unlock(&jobs_mutex);
}

static void *read_lines(void *unused)
{
    char text[LINE_BYTES];
    for (uint64_t line = 1; fgets(text, sizeof text, stdin) != NULL; line++) {
        text[strcspn(text, "\n")] = '\0';
        if (strcmp(text, "show") == 0)
            show(line);
        else
            add_job(line, text);
    }
    return unused;
}

/* ---- The program ---- */

/* Serves the input until SIGTERM comes. The reader never uses the node, so it may go on. */
static void serve(const sigset_t *stop)
{
    pthread_t reader, workers[WORKERS];
    int signal;
    for (int i = 0; i < WORKERS; i++)
        if (pthread_create(&workers[i], NULL, work, NULL) != 0)
            abort();
    if (pthread_create(&reader, NULL, read_lines, NULL) != 0)
        abort();
    pthread_detach(reader);
    sigwait(stop, &signal);
    stop_workers(workers);
}

int main(int count, char **arguments)
{
    sigset_t stop;
    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &stop, NULL);

    counter_init(&counter);
    struct mailraft_machine machine = counting = counter_machine(&counter);
    machine.apply = apply;
    machine.restore = restore;
    const struct mailraft_options options = {.size = sizeof options,
                                             .config_path = arguments[1],
                                             .machine = &machine,
                                             .rejoin_empty = count > 2 && strcmp(arguments[2], "--rejoin-empty") == 0,
                                             .log_fd = STDOUT_FILENO};
    struct mailraft_error err;
    node = mailraft_node_open(&options, &err);
    if (node != NULL)
        serve(&stop);
    if (node != NULL && mailraft_node_close(node, &err))
        return 0;
    fprintf(stderr, "counterd: %s\n", err.message);
    return 1;
}
