#include "lua/cage.h"

#include <setjmp.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "base/memory.h"
#include "lua/ticker.h"

#define STACK_BYTES_MAX   (144 * 1024) /* of a thread's 256 KiB. The rest is for commands and unchecked recursion */
#define STEPS_PER_LOOK    16384        /* a look is a call of must_stop() */
#define STRIDE_MAX        128          /* instructions between two looks */
#define STRIDE_BYTES      (8 * 1024 * 1024) /* how much memory these instructions may walk through */
#define WARY_LOOKS        64                /* with a short stride, after a tick outside of Lua */
#define SOURCE_PART_BYTES 128               /* the compiler reads this much between two looks */

/* A task that must stop is aborted if it cannot be unwound within this many looks or ticks: some 30 ms. */
#define LATE_LOOKS_MAX 1024
#define LATE_TICKS_MAX 16

/* A larger block, or a larger input of a foreign function, can hold enough collisions to need the ticker. */
#define QUICK_BLOCK_MAX (64 * 1024)
#define QUICK_INPUT_MAX 4096

#define KEPT_BYTES_MAX    (64 * 1024 * 1024) /* between tasks. This also bounds the pause for collecting garbage */
#define GARBAGE_BYTES_MIN (1024 * 1024)      /* less is not worth collecting between tasks */

struct block { /* precedes each of Lua's objects */
    LIST_ENTRY(block) link;
};

struct cage {
    size_t bytes_max;
    struct cage_owner owner;

    lua_State *lua; /* or NULL */
    LIST_HEAD(, block) blocks;
    size_t bytes;   /* of all objects, garbage included */
    size_t tidy_at; /* with more bytes than this, the state is tidied after a task */

    /* These are valid while a task runs. */
    const struct script_host *host; /* otherwise NULL */
    size_t limit;                   /* of bytes: bytes_max, plus what earlier tasks have left */
    size_t collect_at;              /* with more bytes than this, the hook collects all garbage */
    size_t largest;                 /* the size of the largest block that the task can reach, or QUICK_BLOCK_MAX */
    size_t largest_ever;            /* of all tasks of this state */
    bool has_ticker;
    volatile sig_atomic_t wary_looks; /* for this many looks, the stride is as short as without a ticker */
    volatile sig_atomic_t late_looks; /* since must_stop() has said yes; 0: it has not */
    jmp_buf way_out;
    enum cage_end end;
    uintptr_t stack_top;
    size_t steps;               /* since the last look */
    const struct text *foreign; /* the input of cage_call_foreign() while that runs, otherwise NULL */
};

void luaD_throw(lua_State *lua, int status); /* an inner function of Lua 5.1 */

static struct cage *cage_of(lua_State *lua)
{
    void *cage;
    lua_getallocf(lua, &cage);
    return cage;
}

/* Leaves cage_run(). Returns only within cage_call_foreign(). */
static void abort_task(struct cage *cage, enum cage_end end)
{
    if (cage->end != CAGE_DONE)
        return;
    cage->end = end;
    if (cage->foreign == NULL)
        longjmp(cage->way_out, 1);
    if (cage->foreign->size > 0)
        memset((void *)cage->foreign->bytes, 0, cage->foreign->size);
}

/* Raises an error if the task must stop. A script may catch it, but gets the next one at its next instruction or call.
 * The error counts as a lack of memory, because any other would run the handler of xpcall(), and without hooks. */
static void unwind(struct cage *cage, lua_State *lua)
{
    if (cage->late_looks > 0 && cage->foreign == NULL)
        luaD_throw(lua, LUA_ERRMEM);
}

static void hook(lua_State *lua, lua_Debug *event);

static void set_stride(lua_State *lua, size_t instructions)
{
    lua_sethook(lua, hook, LUA_MASKCOUNT | LUA_MASKCALL, (int)instructions);
}

/* weight: as how many looks this one counts if the task must stop. */
static void look(struct cage *cage, int weight)
{
    if (cage->end != CAGE_DONE || !cage->host->must_stop(cage->host->context))
        return;
    cage->late_looks += weight;
    if (cage->late_looks > LATE_LOOKS_MAX)
        abort_task(cage, CAGE_STOPPED);
    else if (cage->lua != NULL)
        set_stride(cage->lua, 1);
}

static void work(struct cage *cage, size_t steps)
{
    if (cage->stack_top > (uintptr_t)__builtin_frame_address(0) + STACK_BYTES_MAX)
        abort_task(cage, CAGE_NO_STACK);
    cage->steps += steps;
    if (cage->steps < STEPS_PER_LOOK)
        return;
    cage->steps = 0;
    if (cage->wary_looks > 0)
        cage->wary_looks--;
    look(cage, 1);
}

/* One instruction may walk through a whole string or table. So the stride shrinks as these grow, unless the ticker
 * watches for slow instructions. */
static size_t stride(const struct cage *cage)
{
    if (cage->largest <= STRIDE_BYTES / STRIDE_MAX || (cage->has_ticker && cage->wary_looks == 0))
        return STRIDE_MAX;
    return MAX(STRIDE_BYTES / cage->largest, 1);
}

/* Runs in a signal handler. A slow instruction may spend its time in libc, which we must not jump out of. Then the hook
 * looks before the next instruction. Lua allows a signal handler to set a hook. */
static void tick(void *context, bool in_lua)
{
    struct cage *cage = context;
    if (in_lua) {
        look(cage, LATE_LOOKS_MAX / LATE_TICKS_MAX);
    } else if (cage->lua != NULL) {
        cage->wary_looks = WARY_LOOKS;
        set_stride(cage->lua, 1);
    }
}

static void hook(lua_State *lua, lua_Debug *event)
{
    struct cage *cage = cage_of(lua);
    work(cage, event->event == LUA_HOOKCOUNT ? STEPS_PER_LOOK : STEPS_PER_LOOK / stride(cage));
    unwind(cage, lua);
    if (event->event != LUA_HOOKCOUNT)
        return;
    /* Lua's own collector falls behind large allocations, and must not be called from the allocator. */
    if (cage->bytes > cage->collect_at) {
        lua_gc(lua, LUA_GCCOLLECT, 0);
        cage->collect_at = cage->bytes + MAX((cage->limit - cage->bytes) / 4, cage->bytes_max / 32);
    }
    if (lua == cage->lua)
        set_stride(lua, stride(cage));
}

/* Prepares for instructions that walk through a string or table of this size. */
static void expect_block(struct cage *cage, size_t size)
{
    if (size <= cage->largest)
        return;
    cage->largest = size;
    cage->largest_ever = MAX(cage->largest_ever, size);
    cage->has_ticker = ticker_start(tick, cage);
    if (cage->lua != NULL)
        set_stride(cage->lua, 1);
}

static void before_growth(struct cage *cage, size_t size, size_t added)
{
    if (added > cage->bytes_max || cage->bytes + added + sizeof(struct block) > cage->limit)
        abort_task(cage, CAGE_NO_MEMORY);
    work(cage, added);
    expect_block(cage, size);
    if (cage->lua != NULL && cage->bytes + added > cage->collect_at)
        set_stride(cage->lua, 1);
}

/* Works like realloc(3) for an object. size 0: frees it. */
static void *resize_block(struct cage *cage, void *memory, size_t size)
{
    struct block *block = memory != NULL ? (struct block *)memory - 1 : NULL;
    if (block != NULL)
        LIST_REMOVE(block, link);
    if (size == 0) {
        memory_free(block);
        return NULL;
    }
    block = memory_resize(block, sizeof *block + size);
    LIST_INSERT_HEAD(&cage->blocks, block, link);
    return block + 1;
}

static void *allocate(void *context, void *memory, size_t old_size, size_t size)
{
    struct cage *cage = context;
    if (size > old_size && cage->host != NULL)
        before_growth(cage, size, size - old_size);
    cage->bytes -= memory != NULL ? sizeof(struct block) + old_size : 0;
    cage->bytes += size > 0 ? sizeof(struct block) + size : 0;
    return resize_block(cage, memory, size);
}

/* Frees the state without lua_close(), because an abort may have left it in the middle of a change. */
static void drop_state(struct cage *cage)
{
    for (struct block *block = LIST_FIRST(&cage->blocks), *next; block != NULL; block = next) {
        next = LIST_NEXT(block, link);
        memory_free(block);
    }
    LIST_INIT(&cage->blocks);
    cage->lua = NULL;
    cage->bytes = cage->tidy_at = cage->largest_ever = 0;
}

/* Collects the garbage of the last task. Each collection only halves Lua's stack, buffer and table of strings. So if
 * the task may have enlarged these, collections are repeated while they help. */
static void collect_all(struct cage *cage)
{
    size_t before;
    do {
        before = cage->bytes;
        lua_gc(cage->lua, LUA_GCCOLLECT, 0);
    } while (cage->largest > before / 8 && cage->bytes < before - before / 8);
}

/* Shrinks the state between two tasks. It leaves room, so that the work is in proportion to what the tasks allocate. */
static void tidy(struct cage *cage)
{
    size_t kept_max = MIN(cage->bytes_max / 2, KEPT_BYTES_MAX), goal = kept_max - kept_max / 4;
    collect_all(cage);
    for (int i = 0; i < CAGE_SHARES && cage->bytes > goal; i++) {
        cage->owner.forget(cage->lua, cage->owner.context);
        lua_gc(cage->lua, LUA_GCCOLLECT, 0);
    }
    cage->tidy_at = MIN(4 * cage->bytes + GARBAGE_BYTES_MIN, kept_max);
    if (cage->bytes > goal)
        drop_state(cage);
}

struct cage *cage_new(size_t bytes_max, struct cage_owner owner)
{
    struct cage *cage = memory_new(sizeof *cage);
    cage->bytes_max = bytes_max;
    cage->owner = owner;
    return cage;
}

size_t cage_bytes(const struct cage *cage)
{
    return cage->bytes;
}

void cage_free(struct cage *cage)
{
    drop_state(cage);
    memory_free(cage);
}

enum cage_end cage_run(struct cage *cage, const struct script_host *host, void (*task)(lua_State *lua, void *context))
{
    cage->host = host;
    cage->end = CAGE_DONE;
    cage->stack_top = (uintptr_t)__builtin_frame_address(0);
    cage->steps = 0;
    cage->limit = cage->bytes + cage->bytes_max;
    cage->collect_at = cage->bytes + cage->bytes_max / 4;
    cage->largest = QUICK_BLOCK_MAX;
    cage->has_ticker = false;
    cage->wary_looks = cage->late_looks = 0;
    if (setjmp(cage->way_out) == 0) {
        if (cage->lua == NULL) {
            cage->lua = lua_newstate(allocate, cage);
            cage->owner.furnish(cage->lua, cage->owner.context);
        }
        set_stride(cage->lua, stride(cage));
        task(cage->lua, cage->owner.context);
        lua_settop(cage->lua, 0);
        /* The thread sanitizer misses the jumps of Lua's errors. This jump corrects its picture of the stack. */
        longjmp(cage->way_out, 1);
    }
    ticker_stop();
    cage->host = NULL;
    if (cage->end != CAGE_DONE)
        drop_state(cage);
    else if (cage->bytes > cage->tidy_at)
        tidy(cage);
    return cage->late_looks > 0 ? CAGE_STOPPED : cage->end;
}

void cage_work(lua_State *lua, size_t steps)
{
    struct cage *cage = cage_of(lua);
    lua_Debug function;
    work(cage, steps);
    if (cage->late_looks > 0 && lua_getstack(lua, 0, &function)) /* outside of a function, nobody catches errors */
        unwind(cage, lua);
}

void cage_admit(lua_State *lua, size_t bytes)
{
    struct cage *cage = cage_of(lua);
    if (bytes > cage->bytes_max)
        abort_task(cage, CAGE_NO_MEMORY);
    cage_work(lua, bytes);
}

void cage_admit_arguments(lua_State *lua)
{
    size_t bytes = 0;
    for (int i = lua_gettop(lua); i > 0; i--)
        if (lua_type(lua, i) == LUA_TSTRING)
            bytes += lua_objlen(lua, i);
    cage_admit(lua, bytes);
}

void cage_expect_string(lua_State *lua, size_t size)
{
    expect_block(cage_of(lua), size);
}

void cage_expect_kept(lua_State *lua)
{
    expect_block(cage_of(lua), cage_of(lua)->largest_ever);
}

/* A coroutine inherits this stride and keeps it, because the allocator can only shorten the main thread's stride. */
void cage_expect_coroutine(lua_State *lua)
{
    set_stride(lua, 1);
}

int cage_call_foreign(lua_State *lua, struct text input)
{
    struct cage *cage = cage_of(lua);
    if (input.size > QUICK_INPUT_MAX)
        cage->has_ticker = ticker_start(tick, cage);
    cage->foreign = &input;
    int status = lua_pcall(lua, 1, 1, 0);
    cage->foreign = NULL;
    if (cage->end != CAGE_DONE)
        longjmp(cage->way_out, 1);
    return status;
}

struct source {
    struct text rest;
    bool begun;
};

static const char *read_source(lua_State *lua, void *context, size_t *size)
{
    struct source *source = context;
    if (!source->begun) { /* Lua recognizes bytecode by its first byte */
        source->begun = true;
        *size = 1;
        return " ";
    }
    *size = MIN(source->rest.size, SOURCE_PART_BYTES);
    if (*size == 0)
        return NULL;
    work(cage_of(lua), *size * (STEPS_PER_LOOK / SOURCE_PART_BYTES));
    unwind(cage_of(lua), lua); /* lua_load() catches the error */
    const uint8_t *part = source->rest.bytes;
    source->rest = (struct text){part + *size, source->rest.size - *size};
    return (const char *)part;
}

int cage_compile(lua_State *lua, struct text source, const char *name)
{
    lua_gc(lua, LUA_GCSTOP, 0); /* otherwise it could free the name while the parser uses it (CVE-2025-49844) */
    int status = lua_load(lua, read_source, &(struct source){.rest = source}, name);
    lua_gc(lua, LUA_GCRESTART, 0);
    return status;
}
