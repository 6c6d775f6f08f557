/* jobs.h - large jobs that queues bring, as a client does them. service_costs.h measures them.
 *
 * Errors:    the functions return none. The benchmark ends if an answer is an error. */
#ifndef BENCH_JOBS_H
#define BENCH_JOBS_H

#include <stdbool.h>
#include <stddef.h>

struct job_site; /* the connections to one server, and what a job has prepared there */

struct job {
    const char *name; /* a row of the table; N stands for the size */
    long size;
    int steps; /* of one turn */
    void (*prepare)(struct job_site *site);
    void (*step)(struct job_site *site);
    const char *command; /* for those `step` functions that serve several jobs */
};

extern const struct job JOBS[];
extern const size_t JOB_COUNT;

struct job_site *job_open(const struct job *job, long size, int port); /* prepares the job */
void job_take_turn(struct job_site *site);
void job_close(struct job_site *site); /* also removes all keys and scripts of the server */

/* Sends one pipeline with this many pairs of EVALSHA and EXPIRE, and returns its time in milliseconds. mixed: the two
 * take turns; otherwise all scripts come first. */
double job_time_pipeline(bool mixed, int pairs, int port);

#endif
