/* Tests with libraries that use scripts for locks and limits. Two workers (cluster/clients/worker.*) compete for one
 * lock or counter while the leader is killed. Each is connected to another follower, and works until its input ends.
 * All use TLS and a password, as serving_start_guarded() describes.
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
    const char *program, *worker;
    const char *folder; /* has a file or folder for each installed library; NULL: node_modules in $CLIENTS */
};

static const struct language NODE = {"node", "test/cluster/clients/worker.js", NULL};
static const struct language PYTHON = {"/usr/bin/python3", "test/cluster/clients/worker.py",
                                       "/usr/lib/python3/dist-packages"};
static const struct language PHP = {"php", "test/cluster/clients/worker.php", "/usr/share/doc"};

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

static const char *errors_of(const struct worker *worker)
{
    return worker->process.printed[1].text != NULL ? worker->process.printed[1].text : "";
}

static bool rounds_are_done(struct cluster *cluster, void *context)
{
    (void)cluster;
    struct contest *contest = context;
    bool done = true;
    for (struct worker *worker = contest->workers; worker < contest->workers + WORKERS; worker++) {
        take_lines(contest, worker);
        cr_assert_geq(worker->process.outputs[1], 0, "a worker has ended: %s", errors_of(worker));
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
    cr_assert_eq(process_await_end(&worker->process), 0, "%s", errors_of(worker));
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
