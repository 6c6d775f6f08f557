/* report.h - what mailraft-move tells its user. Results go to standard output, and the progress to standard error.
 * Control characters are escaped (base/line.h). */
#ifndef MOVE_REPORT_H
#define MOVE_REPORT_H

#include "rdb/sink.h"

#define REPORT_NAME_MAX 300

/* Writes `db=0 key="name"`, or `library="name"`. A long name is cut, and bytes that are not plain text are escaped
 * as redis-cli reads them. */
const char *report_name(uint64_t database, struct text name, char text[REPORT_NAME_MAX]);

void report_line(const char *format, ...) __attribute__((format(printf, 1, 2)));
void report_key(const char *event, const struct rdb_key *key); /* the line "EVENT: db=0 key=..." */

/* Shows a line of progress. In a terminal, the next line replaces it. */
void report_progress(const char *format, ...) __attribute__((format(printf, 1, 2)));
void report_end_progress(void);

struct meter {
    const char *deed; /* such as "Copying" */
    uint64_t total;   /* bytes; 0: not known */
    int64_t began_us, shown_us;
};

struct meter meter_begin(const char *deed, uint64_t total);

/* Shows the bytes that are done, the rate and the time left, at most once a second. Returns whether it has. */
bool meter_show(struct meter *meter, uint64_t done);

#endif
