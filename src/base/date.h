/* date.h - writes a time of the wall clock as text, in UTC. Threads: any. */
#ifndef BASE_DATE_H
#define BASE_DATE_H

#include <stdint.h>

#define DATE_TEXT_MAX 40 /* bytes, with the final zero */

enum date_form {
    DATE_DAY,          /* 2026-11-23 */
    DATE_SECONDS,      /* 2026-11-23T06:31:12Z */
    DATE_MILLISECONDS, /* 2026-11-23T06:31:12.345Z */
    DATE_MICROSECONDS, /* 2026-11-23T06:31:12.345678Z */
    DATE_FILE_NAME,    /* 2026-11-23T063112Z */
    DATE_TIME_OF_DAY   /* 06:31:12 UTC */
};

const char *date_format(int64_t wall_us, enum date_form form, char text[DATE_TEXT_MAX]);

#endif
