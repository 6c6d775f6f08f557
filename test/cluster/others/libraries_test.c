/* Tests with real libraries for locks, limits and jobs. Jobs are described in their own section.
 *
 * Two workers (cluster/clients/worker.*) compete for one lock or counter while the leader is killed. Each is connected
 * to another follower, and works until its input ends. All use TLS and a password, as serving_start_guarded() says. An
 * error ends a worker, unless it says that the other worker has the lock, or that the lock has expired.
 *
 * Counters:  a worker prints "got N" with the count that the library has returned. No command is sent twice.
 * Locks:     the holder draws a fencing token with INCR, and appends it to a shared file, the witness. It sends another
 *            command to the cluster, appends the token again, and prints "got TOKEN". A holder that was so slow that
 *            its lock may have expired prints nothing, because the lock promises nothing then. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/serving.h"

TestSuite(libraries, NEEDS("client libraries"));

/* Builds with sanitizers leave these tests out, because most of their time would go into other people's code. */
#if !defined(CHECK_PLAIN_RUNNER) && !defined(CHECK_LEAKS)

#define WORKERS     2
#define ROUNDS      15 /* for each worker. If locks only expired and were never released, this would take too long */
#define NUMBERS_MAX (1 << 18)

/* Paths that begin with "$CLIENTS/" are in the folder that cluster/clients/install has filled. */
struct language {
    const char *program, *worker, *jobs;
    const char *folder; /* has a file or folder for each installed library */
};

#define SOURCES "test/cluster/clients/"

static const struct language NODE = {"node", SOURCES "worker.js", SOURCES "jobs.js", "$CLIENTS/node_modules"};
static const struct language PYTHON = {"/usr/bin/python3", SOURCES "worker.py", SOURCES "jobs.py",
                                       "/usr/lib/python3/dist-packages"};
static const struct language NEWEST_PYTHON = {"$CLIENTS/python/bin/python3", SOURCES "worker.py", SOURCES "jobs.py",
                                              "$CLIENTS/python/lib/python3.13/site-packages"};
static const struct language PHP = {"php", SOURCES "worker.php", NULL, "/usr/share/doc"};
static const struct language RUBY = {"/usr/bin/ruby", NULL, SOURCES "jobs.rb", "/usr/share/doc"};

struct contest {
    struct worker {
        struct process process;
        long rounds; /* numbers that it got since await_rounds() began */
        long last;   /* the newest number that it got */
    } workers[WORKERS];
    char witness[CLUSTER_PATH_MAX];
    bool got[NUMBERS_MAX];
    long count; /* how many numbers the workers got */
};

/* ---- Workers ---- */

/* Replaces "$CLIENTS" at the start of a path. The result is valid until the next call. */
static const char *expand(const char *path)
{
    static char expanded[CLUSTER_PATH_MAX];
    if (path[0] != '$')
        return path;
    const char *clients = getenv("CLIENTS");
    snprintf(expanded, sizeof expanded, "%s%s", clients != NULL ? clients : "", strchr(path, '/'));
    return expanded;
}

static void skip_without(const struct language *language, const char *library)
{
    char path[CLUSTER_PATH_MAX + 64];
    snprintf(path, sizeof path, "%s/%s", expand(language->folder), library);
    if (access(path, F_OK) != 0)
        cr_skip_test("skipped: %s is not installed (npm, micromamba or a registry was missing)", path);
}

/* Starts a file of cluster/clients with the arguments LIBRARY PORT and up to two more, which may be NULL. */
static void start_client(struct process *client, const char *name, const struct language *language, const char *file,
                         const char *library, const struct cluster_node *node, const char *third, const char *fourth)
{
    char port[12];
    snprintf(port, sizeof port, "%d", node->client_port);
    process_start(client, name, (const char *[]){expand(language->program), file, library, port, third, fourth, NULL},
                  NULL);
}

static void take_line(struct contest *contest, struct worker *worker, const char *line)
{
    long number = 0;
    cr_assert(sscanf(line, "got %ld", &number) == 1 && number < NUMBERS_MAX, "a worker printed: %s", line);
    cr_assert_gt(number, worker->last, "a worker got %ld after %ld", number, worker->last);
    cr_assert_not(contest->got[number], "both workers got %ld", number);
    contest->got[number] = true;
    contest->count++;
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
    for (int i = 0; i < WORKERS; i++)
        start_client(&contest.workers[i].process, library, language, language->worker, library,
                     cluster_node(cluster, (leader + i) % (WORKERS + 1) + 1), contest.witness, NULL);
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
    cr_assert_eq(lines, 2 * contest->count);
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

Test(libraries, a_lock_of_the_newest_redis_py_has_one_holder_at_a_time_through_a_failover)
{
    run(&NEWEST_PYTHON, "redis", holders_never_overlap);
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

/* No call was lost, because take_line() has seen no count twice. A call that counted twice would leave a gap. */
static void each_call_counts_once(const struct contest *contest)
{
    for (long number = 1; number <= contest->count; number++)
        cr_assert(contest->got[number], "none of %ld calls got %ld", contest->count, number);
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

Test(libraries, the_newest_django_redis_counts_exactly_through_a_failover)
{
    run(&NEWEST_PYTHON, "django_redis", each_call_counts_once);
}

/* ---- The manual's lines for django-redis ---- */

static void assert_incr(struct process *client, const char *expected)
{
    process_write(client, "\n");
    const char *line = process_expect(client, "incr ");
    cr_assert_not_null(strstr(line, expected), "%s", line);
}

static void count_without_a_leader(const struct language *language)
{
    struct process client = {0};
    skip_without(language, "django_redis");
    struct cluster *cluster = serving_start(2, TOLERANT ",\"client_timeout_ms\":2000");
    int leader = cluster_settle(cluster), follower = 3 - leader;
    start_client(&client, "django", language, SOURCES "readme_incr.py", "conf/manual/client-libraries.md",
                 cluster_node(cluster, follower), NULL, NULL);
    assert_incr(&client, "returned 1");
    cluster_pause(cluster, leader);
    assert_incr(&client, "raised at once");
    assert_incr(&client, "raised at once: Connection closed"); /* this call was not executed */
    process_fini(&client);
    cluster_free(cluster);
}

Test(libraries, the_lines_of_the_readme_make_django_redis_raise_without_a_leader)
{
    count_without_a_leader(&PYTHON);
}

Test(libraries, the_lines_of_the_readme_make_the_newest_django_redis_raise_without_a_leader)
{
    count_without_a_leader(&NEWEST_PYTHON);
}

Test(libraries, django_redis_raises_without_these_lines_if_its_node_disconnects)
{
    struct process client = {0};
    skip_without(&PYTHON, "django_redis");
    struct cluster *cluster =
        serving_start(2, TOLERANT ",\"client_timeout_ms\":2000,\"disconnect_without_leader\":true");
    int leader = cluster_settle(cluster), follower = 3 - leader;
    start_client(&client, "django", &PYTHON, SOURCES "readme_incr.py", "", cluster_node(cluster, follower), NULL, NULL);
    assert_incr(&client, "returned 1");
    cluster_pause(cluster, leader);
    assert_incr(&client, "raised at once");
    process_fini(&client);
    cluster_free(cluster);
}

/* ---- Jobs ----
 *
 * A producer at node 2 sends numbered jobs to a worker at node 1 (cluster/clients/jobs.*), while three leaders are
 * killed. Both print "ready" first, write errors to their standard error, and end when their input ends. The producer
 * reads lines of numbers. The worker prints "done N". Their arguments are LIBRARY PORT ROLE NODES. ROLE is "producer"
 * or "worker". NODES says whether their own nodes "live" or "die". */

#define JOBS 10000
/* Some libraries need a minute of processor time for 10,000 jobs. Their tests get all only if $ALL_JOBS is set. */
#define COSTLY_JOBS   (getenv("ALL_JOBS") != NULL ? JOBS : 600)
#define JOBS_PER_LINE 20
#define JOBS_AHEAD    80 /* of the worker. So the producer is still busy when a leader dies */
#define KILLS         3

enum promise {
    /* Only node 3 is killed, once after it has fallen silent. The library has its defaults, and reports no error. */
    EXACTLY_ONCE,
    /* Each node is killed once. The library hands out abandoned jobs again, and the producer sends a job again after an
     * error. */
    AT_LEAST_ONCE,
};

struct jobs {
    struct process producer, worker;
    enum promise promise;
    int times_done[JOBS];
    int count;    /* a multiple of JOBS_PER_LINE, up to JOBS */
    int ordered;  /* the producer has been given the jobs below this number */
    int finished; /* how many different jobs were done */
};

/* Counts the new lines of the worker. Returns whether a job was done for the first time. */
static bool count_jobs(struct jobs *jobs)
{
    int finished_before = jobs->finished;
    for (const char *line; (line = process_next_line(&jobs->worker)) != NULL;) {
        if (strcmp(line, "ready") == 0)
            continue;
        int job = 0;
        cr_assert(sscanf(line, "done %d", &job) == 1 && job >= 0 && job < JOBS, "the worker printed: %s", line);
        jobs->finished += jobs->times_done[job]++ == 0;
        cr_assert(jobs->times_done[job] == 1 || jobs->promise == AT_LEAST_ONCE, "job %d was done twice", job);
    }
    return jobs->finished > finished_before;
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
        if (count_jobs(jobs))
            progress_ms = process_now_ms();
    }
}

/* Asks for a transfer to a node. That may fail while the node catches up. */
static bool takes_the_lead(struct cluster *cluster, void *context)
{
    const int *id = context;
    return strcmp(serving_ask_node(cluster, cluster_settle(cluster), "RAFT TRANSFER %d", *id), "OK") == 0;
}

/* Pauses the leader until there is a new one. So the clients surely have commands on their way to it. */
static void silence_leader(struct jobs *jobs, struct cluster *cluster)
{
    cluster_pause(cluster, cluster_settle(cluster));
    order_jobs(jobs);
    cluster_later_leader(cluster, cluster->leader_term);
}

static void start_role(struct process *client, const char *role, const struct language *language, const char *library,
                       const struct cluster_node *node, enum promise promise)
{
    start_client(client, role, language, language->jobs, library, node, role, promise == EXACTLY_ONCE ? "live" : "die");
    process_expect(client, "ready");
}

static void end_role(struct process *client, enum promise promise)
{
    cr_assert_eq(process_await_end(client), 0, "%s: %s", client->name, errors_of(client));
    if (promise == EXACTLY_ONCE)
        cr_assert_str_empty(errors_of(client), "the %s has reported: %s", client->name, errors_of(client));
}

static void run_jobs(const struct language *language, const char *library, int count, enum promise promise)
{
    struct jobs jobs = {.promise = promise, .count = count};
    skip_without(language, library);
    /* A slow election must not disconnect the clients, because that would be like the death of their node. */
    struct cluster *cluster = serving_start(3, TOLERANT ",\"client_timeout_ms\":60000");
    start_role(&jobs.worker, "worker", language, library, cluster_node(cluster, 1), promise);
    start_role(&jobs.producer, "producer", language, library, cluster_node(cluster, 2), promise);
    for (int round = 0; round < KILLS; round++) {
        int victim = promise == AT_LEAST_ONCE ? round + 1 : 3;
        await_jobs(&jobs, cluster, round * count / KILLS + 1);
        cluster_wait(cluster, "a transfer", takes_the_lead, &victim);
        await_jobs(&jobs, cluster, round * count / KILLS + count / KILLS / 2);
        if (promise == EXACTLY_ONCE && round == 1)
            silence_leader(&jobs, cluster);
        cluster_kill(cluster, victim);
        cluster_settle(cluster);
        cluster_start_node(cluster, victim, NULL);
    }
    await_jobs(&jobs, cluster, count);
    end_role(&jobs.producer, promise);
    end_role(&jobs.worker, promise);
    count_jobs(&jobs);
    process_fini(&jobs.producer);
    process_fini(&jobs.worker);
    cluster_free(cluster);
}

Test(libraries, sidekiq_does_each_job_once_through_three_failovers)
{
    run_jobs(&RUBY, "ruby-sidekiq", JOBS, EXACTLY_ONCE);
}

Test(libraries, celery_does_each_job_once_through_three_failovers)
{
    run_jobs(&PYTHON, "celery", COSTLY_JOBS, EXACTLY_ONCE);
}

Test(libraries, rq_does_each_job_once_through_three_failovers)
{
    run_jobs(&PYTHON, "rq", COSTLY_JOBS, EXACTLY_ONCE);
}

Test(libraries, the_newest_celery_does_each_job_once_through_three_failovers)
{
    run_jobs(&NEWEST_PYTHON, "celery", COSTLY_JOBS, EXACTLY_ONCE);
}

Test(libraries, the_newest_rq_does_each_job_once_through_three_failovers)
{
    run_jobs(&NEWEST_PYTHON, "rq", COSTLY_JOBS, EXACTLY_ONCE);
}

Test(libraries, bullmq_does_each_job_once_and_finishes_each_flow_through_three_failovers)
{
    run_jobs(&NODE, "bullmq", COSTLY_JOBS, EXACTLY_ONCE);
}

Test(libraries, bullmq_loses_no_job_through_three_failovers)
{
    run_jobs(&NODE, "bullmq", JOBS, AT_LEAST_ONCE);
}

Test(libraries, bull_does_each_job_once_through_three_failovers)
{
    run_jobs(&NODE, "bull", COSTLY_JOBS, EXACTLY_ONCE);
}

Test(libraries, bull_loses_no_job_through_three_failovers)
{
    run_jobs(&NODE, "bull", JOBS, AT_LEAST_ONCE);
}

Test(libraries, bee_queue_does_each_job_once_through_three_failovers)
{
    run_jobs(&NODE, "bee-queue", COSTLY_JOBS, EXACTLY_ONCE);
}

Test(libraries, bee_queue_loses_no_job_through_three_failovers)
{
    run_jobs(&NODE, "bee-queue", JOBS, AT_LEAST_ONCE);
}

Test(libraries, django_channels_delivers_each_message_once_through_three_failovers)
{
    run_jobs(&PYTHON, "channels_redis", JOBS, EXACTLY_ONCE);
}

Test(libraries, the_core_layer_of_channels_delivers_to_groups_once_through_three_failovers)
{
    run_jobs(&PYTHON, "channels_redis/core.py", COSTLY_JOBS, EXACTLY_ONCE);
}

Test(libraries, the_pubsub_layer_of_channels_delivers_to_groups_once_through_three_failovers)
{
    run_jobs(&PYTHON, "channels_redis/pubsub.py", COSTLY_JOBS, EXACTLY_ONCE);
}

Test(libraries, socket_io_delivers_each_message_once_through_three_failovers)
{
    run_jobs(&NODE, "@socket.io/redis-adapter", JOBS, EXACTLY_ONCE);
}

Test(libraries, an_imitation_of_spring_session_hears_of_each_expiry_once_through_three_failovers)
{
    run_jobs(&NODE, "ioredis", JOBS, EXACTLY_ONCE);
}

/* ---- Jobs beside a cache ----
 *
 * BullMQ and Sidekiq work in database 0, as above. All the time, django-redis floods database 1 through the workers'
 * node (cluster/clients/flood.py). Both libraries write their warning about eviction to their standard error, like any
 * error. So end_role() would notice it. */

#define MEMORY_BYTES   (8 << 20)
#define BUDGET_BYTES   (4 << 20)
#define JOBS_PER_ROUND 200

static const struct queue_library {
    const struct language *language;
    const char *name, *warning;
} QUEUES[] = {
    {&NODE, "bullmq", "Eviction policy is allkeys-lru"},
    {&RUBY, "ruby-sidekiq", "will evict Sidekiq data"},
};

#define QUEUE_COUNT (sizeof QUEUES / sizeof QUEUES[0])

static struct cluster *start_with_budget(int count)
{
    char settings[256];
    for (size_t i = 0; i < QUEUE_COUNT; i++)
        skip_without(QUEUES[i].language, QUEUES[i].name);
    snprintf(settings, sizeof settings, TOLERANT ",\"client_timeout_ms\":60000,\"max_memory_bytes\":%d", MEMORY_BYTES);
    struct cluster *cluster = serving_start(count, settings);
    assert_answer_of(cluster, 1, "OK", "CONFIG SET cache-databases 1=%d", BUDGET_BYTES);
    return cluster;
}

/* Returns a figure of database 1 from a node's INFO. */
static uint64_t cache_figure(struct cluster *cluster, int id, const char *name)
{
    redisContext *context = serving_connect(cluster, id);
    redisReply *info = redisCommand(context, "INFO memory");
    cr_assert(info != NULL && info->type == REDIS_REPLY_STRING);
    const char *line = strstr(info->str, "cache_db1:"), *figure = line != NULL ? strstr(line, name) : NULL;
    cr_assert_not_null(figure, "%s", info->str);
    uint64_t number = strtoull(figure + strlen(name), NULL, 10);
    freeReplyObject(info);
    redisFree(context);
    return number;
}

static bool caches_are_within_budget(struct cluster *cluster, void *context)
{
    (void)context;
    for (int id = 1; id <= cluster->count; id++)
        if (cache_figure(cluster, id, "evicted=") == 0 || cache_figure(cluster, id, "used=") > BUDGET_BYTES)
            return false;
    return true;
}

/* Waits until the flood has stored this many bytes since its start. */
static void await_flood(struct process *flood, long bytes)
{
    for (long stored = 0; stored < bytes;)
        cr_assert_eq(sscanf(process_expect(flood, "stored "), "stored %ld", &stored), 1);
}

/* Lets all queues advance together, and leaves their producers busy. */
static void await_queues(struct jobs *queues, struct cluster *cluster, int count)
{
    while (queues[0].finished < count || queues[1].finished < count) {
        struct jobs *slower = &queues[queues[1].finished < queues[0].finished];
        await_jobs(slower, cluster, slower->finished + 1);
    }
    for (size_t i = 0; i < QUEUE_COUNT; i++)
        order_jobs(&queues[i]);
}

Test(libraries, bullmq_and_sidekiq_do_each_job_once_beside_a_flooded_cache_through_three_failovers)
{
    static struct jobs queues[QUEUE_COUNT];
    struct process flood = {0};
    int victim = 3, count = (KILLS + 1) * JOBS_PER_ROUND;
    skip_without(&PYTHON, "django_redis");
    struct cluster *cluster = start_with_budget(3);
    start_client(&flood, "flood", &PYTHON, SOURCES "flood.py", "django_redis", cluster_node(cluster, 1), NULL, NULL);
    for (size_t i = 0; i < QUEUE_COUNT; i++) {
        const struct queue_library *library = &QUEUES[i];
        queues[i] = (struct jobs){.promise = EXACTLY_ONCE, .count = count};
        start_role(&queues[i].worker, "worker", library->language, library->name, cluster_node(cluster, 1),
                   EXACTLY_ONCE);
        start_role(&queues[i].producer, "producer", library->language, library->name, cluster_node(cluster, 2),
                   EXACTLY_ONCE);
    }
    for (int round = 1; round <= KILLS; round++) {
        cluster_wait(cluster, "a transfer", takes_the_lead, &victim);
        await_flood(&flood, (long)round * MEMORY_BYTES);
        await_queues(queues, cluster, round * JOBS_PER_ROUND);
        cluster_kill(cluster, victim);
        cluster_settle(cluster);
        cluster_start_node(cluster, victim, NULL);
    }
    await_queues(queues, cluster, count);
    for (struct jobs *jobs = queues; jobs < queues + QUEUE_COUNT; jobs++) {
        end_role(&jobs->producer, EXACTLY_ONCE);
        end_role(&jobs->worker, EXACTLY_ONCE);
        count_jobs(jobs);
        process_fini(&jobs->producer);
        process_fini(&jobs->worker);
    }
    end_role(&flood, EXACTLY_ONCE);
    process_fini(&flood);
    cluster_settle(cluster);
    serving_await_applied(cluster);
    cluster_wait(cluster, "evictions down to the budget", caches_are_within_budget, NULL);
    cr_assert_gt(cache_figure(cluster, 1, "used="), BUDGET_BYTES / 2);
    cluster_free(cluster);
}

Test(libraries, bullmq_and_sidekiq_warn_if_their_own_database_evicts)
{
    struct cluster *cluster = start_with_budget(1);
    assert_answer_of(cluster, 1, "OK", "CONFIG SET maxmemory-policy allkeys-lru");
    for (const struct queue_library *library = QUEUES; library < QUEUES + QUEUE_COUNT; library++) {
        struct process worker = {0};
        start_role(&worker, "worker", library->language, library->name, cluster_node(cluster, 1), EXACTLY_ONCE);
        process_expect_error(&worker, library->warning);
        process_fini(&worker);
    }
    cluster_free(cluster);
}

#endif
