/* Tests with real libraries for locks, limits and jobs. Jobs are described in their own section.
 *
 * Two workers (cluster/clients/worker.*) compete for one lock or counter while the leader is killed. Each is connected
 * to another follower, and works until its input ends. All use TLS and a password, as serving_start_guarded() says.
 *
 * Counters:  a worker prints "got N" with the count that the library has returned, or "uncertain" if the outcome of the
 *            call is unknown. No command is sent twice.
 * Locks:     the holder draws a fencing token with INCR, and appends it to a shared file, the witness. It sends another
 *            command to the cluster, appends the token again, and prints "got TOKEN". A holder that was so slow that
 *            its lock may have expired prints nothing, because the lock promises nothing then. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "cluster/serving.h"

#define WORKERS     2
#define ROUNDS      15 /* for each worker. If locks only expired and were never released, this would take too long */
#define NUMBERS_MAX (1 << 18)

struct language {
    const char *program, *worker, *jobs;
    const char *folder; /* has a file or folder for each installed library; NULL: node_modules in $CLIENTS */
};

static const struct language NODE = {"node", "test/cluster/clients/worker.js", "test/cluster/clients/jobs.js", NULL};
static const struct language PYTHON = {"/usr/bin/python3", "test/cluster/clients/worker.py",
                                       "test/cluster/clients/jobs.py", "/usr/lib/python3/dist-packages"};
static const struct language PHP = {"php", "test/cluster/clients/worker.php", NULL, "/usr/share/doc"};
static const struct language RUBY = {"/usr/bin/ruby", NULL, "test/cluster/clients/jobs.rb", "/usr/share/doc"};

struct contest {
    struct worker {
        struct process process;
        long rounds; /* numbers that it got since await_rounds() began */
        long last;   /* the newest number that it got */
    } workers[WORKERS];
    char witness[CLUSTER_PATH_MAX];
    bool got[NUMBERS_MAX];
    long certain, uncertain; /* how many lines of each kind the workers have printed */
};

/* ---- Workers ---- */

static void skip_without(const struct language *language, const char *library)
{
    char path[CLUSTER_PATH_MAX];
    const char *clients = getenv("CLIENTS");
    if (language->folder != NULL)
        snprintf(path, sizeof path, "%s/%s", language->folder, library);
    else
        snprintf(path, sizeof path, "%s/node_modules/%s", clients != NULL ? clients : "", library);
    if (access(path, F_OK) != 0)
        cr_skip_test("skipped: %s is not installed (the registry of npm or Debian was out of reach)", path);
}

static void take_line(struct contest *contest, struct worker *worker, const char *line)
{
    if (strcmp(line, "uncertain") == 0) {
        contest->uncertain++;
        return;
    }
    long number = 0;
    cr_assert(sscanf(line, "got %ld", &number) == 1 && number < NUMBERS_MAX, "a worker printed: %s", line);
    cr_assert_gt(number, worker->last, "a worker got %ld after %ld", number, worker->last);
    cr_assert_not(contest->got[number], "both workers got %ld", number);
    contest->got[number] = true;
    contest->certain++;
    worker->last = number;
    worker->rounds++;
}

static void take_lines(struct contest *contest, struct worker *worker)
{
    process_read((struct process *[]){&worker->process}, 1, 0);
    for (const char *line; (line = process_next_line(&worker->process)) != NULL;)
        take_line(contest, worker, line);
}

static const char *errors_of(const struct process *process)
{
    return process->printed[1].text != NULL ? process->printed[1].text : "";
}

static bool rounds_are_done(struct cluster *cluster, void *context)
{
    (void)cluster;
    struct contest *contest = context;
    bool done = true;
    for (struct worker *worker = contest->workers; worker < contest->workers + WORKERS; worker++) {
        take_lines(contest, worker);
        cr_assert_geq(worker->process.outputs[1], 0, "a worker has ended: %s", errors_of(&worker->process));
        done = done && worker->rounds >= ROUNDS;
    }
    return done;
}

static void await_rounds(struct contest *contest, struct cluster *cluster)
{
    for (int i = 0; i < WORKERS; i++) {
        take_lines(contest, &contest->workers[i]);
        contest->workers[i].rounds = 0;
    }
    cluster_wait(cluster, "more rounds of both workers", rounds_are_done, contest);
}

static void end_worker(struct contest *contest, struct worker *worker)
{
    process_close_input(&worker->process);
    cr_assert_eq(process_await_end(&worker->process), 0, "%s", errors_of(&worker->process));
    take_lines(contest, worker);
    process_fini(&worker->process);
}

static void run(const struct language *language, const char *library, void (*judge)(const struct contest *))
{
    static struct contest contest;
    skip_without(language, library);
    struct cluster *cluster = serving_start_guarded(WORKERS + 1);
    int leader = cluster_settle(cluster);
    cluster_path(cluster, "witness", contest.witness);
    for (int i = 0; i < WORKERS; i++) {
        char port[12];
        snprintf(port, sizeof port, "%d", cluster_node(cluster, (leader + i) % (WORKERS + 1) + 1)->client_port);
        process_start(&contest.workers[i].process, library,
                      (const char *[]){language->program, language->worker, library, port, contest.witness, NULL},
                      NULL);
    }
    await_rounds(&contest, cluster);
    cluster_kill(cluster, leader);
    await_rounds(&contest, cluster);
    for (int i = 0; i < WORKERS; i++)
        end_worker(&contest, &contest.workers[i]);
    judge(&contest);
    cluster_free(cluster);
}

/* ---- Locks ---- */

/* Each token is in the witness twice. So if the tokens never fall, nobody came between the two lines of a holder. */
static void holders_never_overlap(const struct contest *contest)
{
    FILE *witness = fopen(contest->witness, "r");
    cr_assert_not_null(witness);
    long lines = 0;
    for (long token, last = 0; fscanf(witness, "%ld", &token) == 1 && token > 0 && token < NUMBERS_MAX;) {
        if (!contest->got[token])
            continue;
        cr_assert_geq(token, last, "the holders %ld and %ld overlap in %s", token, last, contest->witness);
        last = token;
        lines++;
    }
    fclose(witness);
    cr_assert_eq(lines, 2 * contest->certain);
}

Test(libraries, redlock_has_one_holder_at_a_time_through_a_failover)
{
    run(&NODE, "redlock", holders_never_overlap);
}

Test(libraries, sesamecare_redlock_has_one_holder_at_a_time_through_a_failover)
{
    run(&NODE, "@sesamecare-oss/redlock", holders_never_overlap);
}

Test(libraries, a_lock_of_redis_py_has_one_holder_at_a_time_through_a_failover)
{
    run(&PYTHON, "redis", holders_never_overlap);
}

Test(libraries, a_lock_of_dogpile_cache_has_one_holder_at_a_time_through_a_failover)
{
    run(&PYTHON, "dogpile", holders_never_overlap);
}

Test(libraries, a_session_of_phpredis_has_one_holder_at_a_time_through_a_failover)
{
    run(&PHP, "php-redis", holders_never_overlap);
}

Test(libraries, redis_semaphore_never_gives_out_too_many_permits_through_a_failover)
{
    run(&NODE, "redis-semaphore", holders_never_overlap);
}

Test(libraries, tooz_keeps_its_lock_and_its_groups_through_a_failover)
{
    run(&PYTHON, "tooz", holders_never_overlap);
}

/* ---- Limits ---- */

/* No call was lost, because take_line() has seen no count twice. Only an uncertain call may leave a gap. */
static void each_call_counts_once(const struct contest *contest)
{
    for (int i = 0; i < WORKERS; i++)
        cr_assert_leq(contest->workers[i].last, contest->certain + contest->uncertain,
                      "the count is %ld after %ld certain and %ld uncertain calls", contest->workers[i].last,
                      contest->certain, contest->uncertain);
}

Test(libraries, rate_limiter_flexible_counts_exactly_through_a_failover)
{
    run(&NODE, "rate-limiter-flexible", each_call_counts_once);
}

Test(libraries, rate_limit_redis_counts_exactly_through_a_failover)
{
    run(&NODE, "rate-limit-redis", each_call_counts_once);
}

Test(libraries, django_redis_counts_exactly_through_a_failover)
{
    run(&PYTHON, "django_redis", each_call_counts_once);
}

/* ---- Jobs ----
 *
 * A producer at node 2 sends numbered jobs to a worker at node 1 (cluster/clients/jobs.*), while three leaders are
 * killed. Both print "ready" first. The producer reads lines of numbers, and sends each job until the library reports
 * success. It prints "sending N" before each attempt. The worker prints "done N". */

#if defined(CHECK_PLAIN_RUNNER) || defined(CHECK_LEAKS)
#define JOBS 600
#else
#define JOBS 10000
#endif
/* Celery and RQ need a minute of processor time or more for 10,000 jobs. They get all only if $ALL_JOBS is set. */
#define COSTLY_JOBS   (getenv("ALL_JOBS") != NULL ? JOBS : 600)
#define JOBS_PER_LINE 20
#define JOBS_AHEAD    80 /* of the worker. So the producer is still busy when a leader dies */
#define KILLS         3

enum promise {
    /* No job is done more often than it was sent. Only node 3 is killed, because the library cannot recover a job that
     * was on its way to the worker. */
    ONCE_PER_SENDING,
    /* The library hands out abandoned jobs again. Each node is killed once. */
    AT_LEAST_ONCE,
};

struct jobs {
    struct process producer, worker;
    int times_sent[JOBS], times_done[JOBS];
    int count;    /* a multiple of JOBS_PER_LINE, up to JOBS */
    int ordered;  /* the producer has been given the jobs below this number */
    int finished; /* how many different jobs were done */
};

/* Counts the new lines of a client, by job. Returns how many jobs were named for the first time. */
static int count_jobs(struct process *client, int times[JOBS])
{
    int fresh = 0;
    for (const char *line; (line = process_next_line(client)) != NULL;) {
        if (strcmp(line, "ready") == 0)
            continue;
        int job = 0;
        cr_assert(sscanf(line, "%*s %d", &job) == 1 && job >= 0 && job < JOBS, "%s printed: %s", client->name, line);
        fresh += times[job]++ == 0;
    }
    return fresh;
}

static void order_jobs(struct jobs *jobs)
{
    while (jobs->ordered < jobs->count && jobs->ordered < jobs->finished + JOBS_AHEAD) {
        char word[16];
        int job = jobs->ordered++;
        snprintf(word, sizeof word, "%d%c", job, jobs->ordered % JOBS_PER_LINE == 0 ? '\n' : ' ');
        process_write(&jobs->producer, word);
    }
}

/* Waits until this many jobs are done. Each job renews the deadline. */
static void await_jobs(struct jobs *jobs, struct cluster *cluster, int count)
{
    struct process *all[] = {&jobs->producer, &jobs->worker, &cluster->nodes[0].process, &cluster->nodes[1].process,
                             &cluster->nodes[2].process};
    for (int64_t progress_ms = process_now_ms(); jobs->finished < count;) {
        bool running = jobs->producer.outputs[1] >= 0 && jobs->worker.outputs[1] >= 0;
        cr_assert(running && process_now_ms() < progress_ms + 2 * PROCESS_WAIT_MS,
                  "only %d of %d jobs were done\nproducer: %s\nworker: %s", jobs->finished, jobs->ordered,
                  errors_of(&jobs->producer), errors_of(&jobs->worker));
        order_jobs(jobs);
        process_read(all, sizeof all / sizeof all[0], 50);
        int fresh = count_jobs(&jobs->worker, jobs->times_done);
        jobs->finished += fresh;
        if (fresh > 0)
            progress_ms = process_now_ms();
    }
}

/* Asks for a transfer to a node. That may fail while the node catches up. */
static bool takes_the_lead(struct cluster *cluster, void *context)
{
    const int *id = context;
    return strcmp(serving_ask_node(cluster, cluster_settle(cluster), "RAFT TRANSFER %d", *id), "OK") == 0;
}

static void start_client(struct process *client, const char *role, const struct language *language, const char *library,
                         const struct cluster_node *node)
{
    char port[12];
    snprintf(port, sizeof port, "%d", node->client_port);
    process_start(client, role, (const char *[]){language->program, language->jobs, library, port, role, NULL}, NULL);
    process_expect(client, "ready");
}

static void run_jobs(const struct language *language, const char *library, int count, enum promise promise)
{
    struct jobs jobs = {.count = count};
    skip_without(language, library);
    /* A slow election must not disconnect the clients, because that would be like the death of their node. */
    struct cluster *cluster = serving_start(3, STEADY ",\"client_timeout_ms\":60000");
    start_client(&jobs.worker, "worker", language, library, cluster_node(cluster, 1));
    start_client(&jobs.producer, "producer", language, library, cluster_node(cluster, 2));
    for (int round = 0; round < KILLS; round++) {
        int victim = promise == AT_LEAST_ONCE ? round + 1 : 3;
        await_jobs(&jobs, cluster, round * count / KILLS + 1);
        cluster_wait(cluster, "a transfer", takes_the_lead, &victim);
        await_jobs(&jobs, cluster, round * count / KILLS + count / KILLS / 2);
        cluster_kill(cluster, victim);
        cluster_settle(cluster);
        cluster_start_node(cluster, victim, NULL);
    }
    await_jobs(&jobs, cluster, count);
    process_close_input(&jobs.producer);
    cr_assert_eq(process_await_end(&jobs.producer), 0, "%s", errors_of(&jobs.producer));
    count_jobs(&jobs.producer, jobs.times_sent);
    for (int job = 0; job < count && promise == ONCE_PER_SENDING; job++)
        cr_assert_leq(jobs.times_done[job], jobs.times_sent[job], "job %d was done too often", job);
    process_fini(&jobs.producer);
    process_fini(&jobs.worker);
    cluster_free(cluster);
}

Test(libraries, sidekiq_does_each_job_once_through_three_failovers)
{
    run_jobs(&RUBY, "ruby-sidekiq", JOBS, ONCE_PER_SENDING);
}

Test(libraries, celery_does_each_job_once_through_three_failovers)
{
    run_jobs(&PYTHON, "celery", COSTLY_JOBS, ONCE_PER_SENDING);
}

Test(libraries, rq_does_each_job_once_through_three_failovers)
{
    run_jobs(&PYTHON, "rq", COSTLY_JOBS, ONCE_PER_SENDING);
}

Test(libraries, bullmq_loses_no_job_through_three_failovers)
{
    run_jobs(&NODE, "bullmq", JOBS, AT_LEAST_ONCE);
}

Test(libraries, bull_loses_no_job_through_three_failovers)
{
    run_jobs(&NODE, "bull", JOBS, AT_LEAST_ONCE);
}

Test(libraries, bee_queue_loses_no_job_through_three_failovers)
{
    run_jobs(&NODE, "bee-queue", JOBS, AT_LEAST_ONCE);
}

Test(libraries, django_channels_delivers_each_message_once_through_three_failovers)
{
    run_jobs(&PYTHON, "channels_redis", JOBS, ONCE_PER_SENDING);
}

Test(libraries, socket_io_delivers_each_message_once_through_three_failovers)
{
    run_jobs(&NODE, "@socket.io/redis-adapter", JOBS, ONCE_PER_SENDING);
}

Test(libraries, an_imitation_of_spring_session_hears_of_each_expiry_once_through_three_failovers)
{
    run_jobs(&NODE, "ioredis-5", JOBS, ONCE_PER_SENDING);
}
