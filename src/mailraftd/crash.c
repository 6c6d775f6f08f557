#include "mailraftd/crash.h"

#include <execinfo.h>
#include <link.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/notice.h"
#include "base/thread.h"
#include "store/activity.h"
#include "store/operations.h"
#include "store/request.h"

#define REPORT_US_MAX 500000 /* includes the wait of log_drain() */
#define FRAMES_MAX    64
#define OBJECTS_MAX   32
#define FRAME_BYTES   160 /* of a line, around its event */

/* Only a program with a sanitizer has this function. */
void sanitizer_print_stack(void) __asm__("__sanitizer_print_stack_trace") __attribute__((weak));

/* The program and its libraries. They are listed at the start, because the loader's own list needs a lock. */
static struct object {
    const char *name;    /* empty for the program */
    uintptr_t base, end; /* an address in the object's file, plus base, is the address in memory */
} objects[OBJECTS_MAX];

static struct text build_id;
static bool can_unwind; /* otherwise each backtrace() would try to load libgcc_s, which takes memory */
static struct log *_Atomic state_log;
static atomic_int fatal_signal; /* 0: no thread has crashed */

/* ---- Lines ---- */

struct line {
    size_t size;
    char bytes[LINE_MAX_BYTES];
};

/* Appends as much of the text as leaves room for end_line(). */
static void put(struct line *line, const char *text)
{
    size_t size = MIN(strlen(text), sizeof line->bytes - FRAME_BYTES - line->size);
    memcpy(line->bytes + line->size, text, size);
    line->size += size;
}

static void put_number(struct line *line, const char *before, uint64_t number, unsigned base, int digits_min)
{
    char digits[24] = "", *at = digits + sizeof digits - 1;
    for (int i = 0; i < digits_min || number > 0; i++, number /= base)
        *--at = "0123456789abcdef"[number % base];
    put(line, before);
    put(line, at);
}

static void begin_line(struct line *line, const char *event)
{
    line->size = 0;
    put(line, event);
}

static void end_line(struct line *line, const struct log *log, const char *end)
{
    static char whole[sizeof line->bytes + sizeof "mailraftd: \n"];
    struct line_head head = log != NULL ? log_peek_head(log) : notice_head(LOG_ERROR);
    size_t size = (size_t)(stpcpy(line->bytes + line->size, end) - line->bytes);
    if (log != NULL || head.format == LOG_JSON)
        size = line_frame(whole, &head, line->bytes, size);
    else
        size = (size_t)(stpcpy(stpcpy(stpcpy(whole, "mailraftd: "), line->bytes), "\n") - whole);
    if (write(log != NULL ? STDOUT_FILENO : STDERR_FILENO, whole, size) < 0)
        return; /* nobody else could be told */
}

/* ---- The report ---- */

static void report_signal(struct line *line, const struct log *log, const siginfo_t *info)
{
    char thread[16] = "";
    prctl(PR_GET_NAME, thread);
    begin_line(line, "Crashed version=" MAILRAFT_VERSION " build_id=");
    for (size_t i = 0; i < build_id.size; i++)
        put_number(line, "", build_id.bytes[i], 16, 2);
    put(line, " signal=SIG");
    put(line, sigabbrev_np(info->si_signo));
    put(line, " thread=");
    put(line, thread);
    if (info->si_code <= 0 && info->si_pid != getpid()) /* such as the watchdog of systemd */
        put_number(line, " sender_pid=", (uint64_t)info->si_pid, 10, 1);
    end_line(line, log, "");
}

static void report_activity(struct line *line, const struct log *log, struct activity activity)
{
    static const char *const EVENTS[] = {[ACTIVITY_PREFETCH] = "Crashed while prefetching a committed entry",
                                         [ACTIVITY_APPLY] = "Crashed while applying a committed entry",
                                         [ACTIVITY_TRIAL] = "Crashed in a trial, before any commit",
                                         [ACTIVITY_READ] = "Crashed in a read"};
    bool has_op[STORE_OP_LAST + 1] = {false};
    unsigned flags = store_request_find_ops(activity.request, activity.size, has_op);
    begin_line(line, EVENTS[activity.kind]);
    if (activity.index != 0) {
        put_number(line, " index=", activity.index, 10, 1);
        put_number(line, " entry_term=", activity.term, 10, 1);
    }
    put(line, " command=\"");
    size_t empty_size = line->size;
    put(line, (flags & STORE_TRIED) != 0 ? "script" : (flags & STORE_TRANSACTION) != 0 ? "multi" : "");
    for (int op = 0; op <= STORE_OP_LAST; op++)
        if (has_op[op]) {
            put(line, line->size > empty_size ? " " : "");
            put(line, STORE_OPERATIONS[op].name);
        }
    end_line(line, log, "\"");
}

/* Writes the address as the object's file has it, which is what addr2line needs. */
static void put_address(struct line *line, uintptr_t address)
{
    const struct object *object = objects;
    while (object->name != NULL && (address < object->base || address >= object->end))
        object++;
    put(line, object->name != NULL ? object->name : "?");
    if (object->name != NULL)
        put_number(line, object == objects ? "0x" : "+0x", address - object->base, 16, 1);
}

static void report_stack(struct line *line, const struct log *log, uintptr_t interrupted)
{
    void *frames[FRAMES_MAX];
    int count = can_unwind ? backtrace(frames, FRAMES_MAX) : 0, i = 0;
    while (i < count && (uintptr_t)frames[i] != interrupted) /* skips the handler's own frames */
        i++;
    begin_line(line, "Crashed at stack=\"");
    put_address(line, interrupted);
    while (++i < count) {
        put(line, " ");
        put_address(line, (uintptr_t)frames[i] - 1); /* a return address may belong to the next function */
    }
    end_line(line, log, "\"");
}

/* ---- The handler ---- */

/* Ends the process with the signal of the first crash. Also handles SIGALRM, when the time for the report is over. */
static void die(int latest_signal)
{
    (void)latest_signal;
    int signal = fatal_signal;
    sigaction(signal, &(struct sigaction){.sa_handler = SIG_DFL}, NULL);
    raise(signal);
    _exit(128 + signal); /* the first process of a container cannot kill itself */
}

static void on_crash(int signal, siginfo_t *info, void *context)
{
    static thread_local bool is_reporting;
    if (is_reporting) /* the report itself has crashed, for example on a damaged stack */
        die(signal);
    is_reporting = true;
    if (!atomic_compare_exchange_strong(&fatal_signal, &(int){0}, signal))
        for (;;) /* another thread was first, and will end the process */
            pause();

    sigset_t alarm;
    sigemptyset(&alarm);
    sigaddset(&alarm, SIGALRM);
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = die, .sa_flags = SA_ONSTACK}, NULL);
    pthread_sigmask(SIG_UNBLOCK, &alarm, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){.it_value.tv_usec = REPORT_US_MAX}, NULL);

    static struct line line;
    struct log *log = state_log;
    if (log != NULL)
        log_drain(log); /* its last lines tell what led to the crash */
    report_signal(&line, log, info);
    if (store_activity.kind != ACTIVITY_NONE)
        report_activity(&line, log, store_activity);
    report_stack(&line, log, thread_interrupted_at(context));
    die(signal);
}

/* The linker redirects assert() here, because the C library's message would not be JSON. */
[[noreturn, gnu::used]] void report_assertion(const char *text, const char *file, unsigned line,
                                              const char *function) __asm__("__wrap___assert_fail");

void report_assertion(const char *text, const char *file, unsigned line, const char *function)
{
    notice_put(LOG_ERROR, "%s:%u: %s: Assertion `%s' failed.", file, line, function, text);
    abort();
}

/* ---- The start ---- */

static void find_build_id(const uint8_t *at, const uint8_t *end)
{
    while (at < end) {
        const ElfW(Nhdr) *note = (const void *)at;
        at += sizeof *note + (note->n_namesz + 3) / 4 * 4;
        if (note->n_type == NT_GNU_BUILD_ID)
            build_id = (struct text){at, note->n_descsz};
        at += (note->n_descsz + 3) / 4 * 4;
    }
}

/* The program comes first. The last object stays empty, and ends the list. */
static int list_object(struct dl_phdr_info *loaded, size_t size, void *count)
{
    (void)size;
    struct object *object = &objects[(*(int *)count)++];
    *object = (struct object){basename(loaded->dlpi_name), .base = loaded->dlpi_addr};
    for (const ElfW(Phdr) *segment = loaded->dlpi_phdr; segment < loaded->dlpi_phdr + loaded->dlpi_phnum; segment++) {
        uintptr_t begin = object->base + segment->p_vaddr;
        object->end = MAX(object->end, begin + segment->p_memsz);
        if (object == objects && segment->p_type == PT_NOTE)
            find_build_id((const uint8_t *)begin, (const uint8_t *)begin + segment->p_memsz);
    }
    return *(int *)count == OBJECTS_MAX - 1;
}

void crash_install(void)
{
    can_unwind = backtrace((void *[1]){NULL}, 1) > 0;
    dl_iterate_phdr(list_object, &(int){0});
    struct sigaction action = {.sa_sigaction = on_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER};
    sigaddset(&action.sa_mask, SIGVTALRM); /* the ticker of Lua would jump out of the handler */
    for (const int *signal = THREAD_CRASH_SIGNALS; *signal != 0; signal++)
        if (*signal == SIGABRT || sanitizer_print_stack == NULL)
            sigaction(*signal, &action, NULL);
    if (sanitizer_print_stack == NULL)
        thread_use_signal_stacks();
}

void crash_set_log(struct log *log)
{
    state_log = log;
}
