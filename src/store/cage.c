#include "store/cage.h"

#include <setjmp.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

#include "base/memory.h"
#include "store/ticker.h"

#define STACK_BYTES_MAX   (144 * 1024) /* of a thread's 256 KiB. The rest is for commands and unchecked recursion */
#define STEPS_PER_LOOK    16384        /* a look is a call of must_stop() */
#define STRIDE_MAX        128          /* instructions between two looks */
#define STRIDE_BYTES      (8 * 1024 * 1024) /* how much memory these instructions may walk through */
#define KEPT_BLOCK_MAX    (256 * 1024) /* a state that had a larger block is not kept, because its stride is short */
#define SOURCE_PART_BYTES 128          /* the compiler reads this much between two looks */

/* A larger block, or a larger input of a foreign function, can hold enough collisions to need the ticker. */
#define QUICK_BLOCK_MAX (64 * 1024)
#define QUICK_INPUT_MAX 4096

struct block { /* precedes each of Lua's allocations */
    LIST_ENTRY(block) link;
};

struct cage {
    size_t bytes_max;
    void (*furnish)(lua_State *lua, void *context);
    void *context;

    lua_State *lua; /* or NULL */
    LIST_HEAD(, block) blocks;
    size_t bytes;      /* of all blocks, garbage included */
    size_t largest;    /* the size of the largest block that this state ever had */
    size_t collect_at; /* with more bytes than this, the hook collects all garbage */

    /* These are valid during cage_run(). */
    const struct script_host *host;
    jmp_buf way_out;
    enum cage_end end;
    uintptr_t stack_top;
    size_t steps;               /* since the last look */
    const struct text *foreign; /* the input of cage_call_foreign() while that runs, otherwise NULL */
};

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

static void look(void *context)
{
    struct cage *cage = context;
    if (cage->host->must_stop(cage->host->context))
        abort_task(cage, CAGE_STOPPED);
}

static void work(struct cage *cage, size_t steps)
{
    if (cage->stack_top > (uintptr_t)__builtin_frame_address(0) + STACK_BYTES_MAX)
        abort_task(cage, CAGE_NO_STACK);
    cage->steps += steps;
    if (cage->steps < STEPS_PER_LOOK)
        return;
    cage->steps = 0;
    look(cage);
}

static void hook(lua_State *lua, lua_Debug *event);

static void set_stride(lua_State *lua, size_t instructions)
{
    lua_sethook(lua, hook, LUA_MASKCOUNT | LUA_MASKCALL, (int)instructions);
}

/* One instruction may walk through a whole string or table. So the stride shrinks as these grow. */
static size_t stride(const struct cage *cage)
{
    return cage->largest <= STRIDE_BYTES / STRIDE_MAX ? STRIDE_MAX : MAX(STRIDE_BYTES / cage->largest, 1);
}

static void hook(lua_State *lua, lua_Debug *event)
{
    struct cage *cage = cage_of(lua);
    if (event->event != LUA_HOOKCOUNT) {
        work(cage, STEPS_PER_LOOK / stride(cage));
        return;
    }
    work(cage, STEPS_PER_LOOK);
    /* Lua's own collector falls behind large allocations, and must not be called from the allocator. */
    if (cage->bytes > cage->collect_at) {
        lua_gc(lua, LUA_GCCOLLECT, 0);
        cage->collect_at = cage->bytes + MAX((cage->bytes_max - cage->bytes) / 4, cage->bytes_max / 32);
    }
    if (lua == cage->lua)
        set_stride(lua, stride(cage));
}

/* Prepares for instructions that walk through a string or table of this size. */
static void expect_block(struct cage *cage, size_t size)
{
    if (size > QUICK_BLOCK_MAX)
        ticker_start(look, cage);
    if (cage->lua != NULL && size > cage->largest)
        set_stride(cage->lua, 1);
    cage->largest = MAX(cage->largest, size);
}

static void before_growth(struct cage *cage, size_t size, size_t added)
{
    if (added > cage->bytes_max || cage->bytes + added + sizeof(struct block) > cage->bytes_max)
        abort_task(cage, CAGE_NO_MEMORY);
    work(cage, added);
    expect_block(cage, size);
    if (cage->lua != NULL && cage->bytes + added > cage->collect_at)
        set_stride(cage->lua, 1);
}

static void *allocate(void *context, void *memory, size_t old_size, size_t size)
{
    struct cage *cage = context;
    if (size > old_size)
        before_growth(cage, size, size - old_size);
    struct block *block = NULL;
    if (memory != NULL) {
        block = (struct block *)memory - 1;
        LIST_REMOVE(block, link);
        cage->bytes -= sizeof *block + old_size;
    }
    if (size == 0) {
        memory_free(block);
        return NULL;
    }
    block = memory_resize(block, sizeof *block + size);
    LIST_INSERT_HEAD(&cage->blocks, block, link);
    cage->bytes += sizeof *block + size;
    return block + 1;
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
    cage->bytes = cage->largest = 0;
}

struct cage *cage_new(size_t bytes_max, void (*furnish)(lua_State *lua, void *context), void *context)
{
    struct cage *cage = memory_new(sizeof *cage);
    cage->bytes_max = bytes_max;
    cage->furnish = furnish;
    cage->context = context;
    return cage;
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
    cage->collect_at = cage->bytes_max / 4;
    if (setjmp(cage->way_out) == 0) {
        if (cage->lua == NULL) {
            cage->lua = lua_newstate(allocate, cage);
            cage->furnish(cage->lua, cage->context);
        }
        set_stride(cage->lua, stride(cage));
        task(cage->lua, cage->context);
        lua_settop(cage->lua, 0);
        /* The thread sanitizer misses the jumps of Lua's errors. This jump corrects its picture of the stack. */
        longjmp(cage->way_out, 1);
    }
    ticker_stop();
    if (cage->end != CAGE_DONE || cage->bytes > cage->bytes_max / 8 || cage->largest > KEPT_BLOCK_MAX)
        drop_state(cage);
    return cage->end;
}

void cage_work(lua_State *lua, size_t steps)
{
    work(cage_of(lua), steps);
}

void cage_admit(lua_State *lua, size_t bytes)
{
    struct cage *cage = cage_of(lua);
    if (bytes > cage->bytes_max)
        abort_task(cage, CAGE_NO_MEMORY);
    work(cage, bytes);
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

/* A coroutine inherits this stride and keeps it, because the allocator can only shorten the main thread's stride. */
void cage_expect_coroutine(lua_State *lua)
{
    set_stride(lua, 1);
}

int cage_call_foreign(lua_State *lua, struct text input)
{
    struct cage *cage = cage_of(lua);
    if (input.size > QUICK_INPUT_MAX)
        ticker_start(look, cage);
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
    cage_work(lua, *size * (STEPS_PER_LOOK / SOURCE_PART_BYTES));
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
