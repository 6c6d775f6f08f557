/* interpreter.h - runs Lua scripts as Redis 7.0 does: KEYS, ARGV, the table `redis`, and replies in RESP.
 * https://redis.io/docs/latest/develop/programmability/lua-api
 *
 * The interpreter knows nothing about the data. A script reaches them through its host.
 *
 * Isolation: a script leaves nothing behind that a later one could see, and reaches nothing outside of Lua. Only
 *            the functions of a library (library.h) share its local variables, for as long as it stays compiled.
 * Bounds:    every script can be stopped (cage.h), and its memory is limited. So is that of the compiled scripts.
 * Threads:   one at a time. The host's functions are called on the same thread.
 * Ownership: all arguments are borrowed until the function returns. */
#ifndef LUA_INTERPRETER_H
#define LUA_INTERPRETER_H

#include "lua/library.h"
#include "mailraft/buffer.h"
#include "resp/text.h"

#define SCRIPT_SHA_BYTES 41 /* a SHA-1 as hex digits in lower case, and a zero */

/* A script's first line may be a header such as `#!lua flags=no-writes`. Redis's other flags have no effect here. */
enum script_flag { SCRIPT_HAS_HEADER = 1, SCRIPT_NO_WRITES = 2, SCRIPT_ALLOW_OOM = 4 };

enum script_right { SCRIPT_PERMITTED, SCRIPT_DENIED, SCRIPT_NO_COMMAND };

struct script_host {
    void *context; /* the first argument of every call */

    /* Carries out a command, and appends exactly one reply to `out`. words: at least one, the command's name first. */
    void (*call)(void *context, const struct text *words, size_t count, bool resp3, struct mailraft_buffer *out);

    /* Returns whether the script must stop now. Once this is true, it stays true. A call takes some 30 ns. */
    bool (*must_stop)(void *context);

    /* Takes a line of redis.log(), which may hold any bytes. level: 0 (LOG_DEBUG) to 3 (LOG_WARNING). */
    void (*log)(void *context, int level, struct text line);

    /* Returns whether the script's user may give a command. words: as for `call`. */
    enum script_right (*check)(void *context, const struct text *words, size_t count);
};

struct script {
    char sha[SCRIPT_SHA_BYTES]; /* of the body */
    struct text body;
    struct text function;         /* empty, or the body is a library, and this names its function in lower case */
    unsigned flags;               /* enum script_flag; set by interpreter_load() */
    const struct text *arguments; /* first those for KEYS, then those for ARGV */
    size_t key_count, count;      /* count: of both together */
    bool resp3;                   /* the client speaks RESP3, otherwise RESP2 */
    uint64_t random;              /* the seed of math.random */
    size_t answer_bytes_max;      /* the script fails if `out` would become larger */
};

enum script_end {
    SCRIPT_RETURNED, /* all went well. The script may still have returned an error as its value */
    SCRIPT_RAISED,   /* it has raised an error while it ran. `out` got that error */
    SCRIPT_FAILED,   /* it does not compile, exceeds a limit on memory, nesting or its reply, or wants a rollback */
    SCRIPT_STOPPED   /* must_stop() said so. `out` is unchanged */
};

struct interpreter;

struct interpreter *interpreter_new(size_t memory_bytes_max); /* needs hardly any memory before the first script */
void interpreter_free(struct interpreter *interpreter);       /* NULL is fine */

size_t interpreter_bytes(const struct interpreter *interpreter); /* the memory that Lua holds now */

void interpreter_sha(struct text body, char sha[SCRIPT_SHA_BYTES]);

/* Reads a script's header and compiles its body, unless that was done lately. Needs only `sha` and `body`. Appends
 * nothing to `out` but an error. */
enum script_end interpreter_load(struct interpreter *interpreter, struct script *script, const struct script_host *host,
                                 struct mailraft_buffer *out);

/* Compiles the body as a library, and lets it register its functions. Otherwise like interpreter_load(). */
enum script_end interpreter_load_library(struct interpreter *interpreter, const struct script *script,
                                         const struct script_host *host, struct library_listener listener,
                                         struct mailraft_buffer *out);

/* Runs the script that was loaded last, or any function, and appends its reply to `out`. */
enum script_end interpreter_run(struct interpreter *interpreter, const struct script *script,
                                const struct script_host *host, struct mailraft_buffer *out);

#endif
