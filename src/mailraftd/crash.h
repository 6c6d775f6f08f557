/* crash.h - the report that mailraftd writes after a fatal signal or a failed assertion.
 *
 * The report names the program, the signal, the thread, its request (store/activity.h) and its stack, but none of the
 * users' data. The process then dies of its signal. It does so after half a second even if the report is unfinished.
 *
 * Safety:    the handler takes no lock and no memory, and has a stack of its own. So it calls neither printf() nor
 *            gmtime(). The exception is backtrace() before glibc 2.35, which takes the dynamic loader's lock.
 * Sanitizers: they report crashes themselves. With one, only SIGABRT gets our report. */
#ifndef MAILRAFTD_CRASH_H
#define MAILRAFTD_CRASH_H

#include "base/log.h"

/* Installs the handler. Must come before the first thread is started. */
void crash_install(void);

/* Makes the handler wait for this log's last lines, and write in its format to standard output. Without a log, the
 * report goes to standard error. */
void crash_set_log(struct log *log);

#endif
