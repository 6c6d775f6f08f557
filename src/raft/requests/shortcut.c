#include "raft/requests/shortcut.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/thread.h"
#include "raft/machine/deferral.h"

struct shortcut {
    struct mutex permit_mutex; /* guards the permit */
    struct read_permit permit;

    struct mutex machine_mutex; /* guards the rest. It is held during a query, so that the applier stays out */
    const struct mailraft_machine *machine;
    struct read_point applied;
    bool has_read; /* since the last shortcut_lend() */
};

struct shortcut *shortcut_new(const struct mailraft_machine *machine)
{
    struct shortcut *shortcut = memory_new(sizeof *shortcut);
    mutex_init(&shortcut->permit_mutex);
    mutex_init(&shortcut->machine_mutex);
    shortcut->machine = machine;
    return shortcut;
}

void shortcut_free(struct shortcut *shortcut)
{
    if (shortcut == NULL)
        return;
    mutex_fini(&shortcut->machine_mutex);
    mutex_fini(&shortcut->permit_mutex);
    memory_free(shortcut);
}

void shortcut_permit(struct shortcut *shortcut, struct read_permit permit)
{
    if (shortcut == NULL)
        return;
    mutex_lock(&shortcut->permit_mutex);
    shortcut->permit = permit;
    mutex_unlock(&shortcut->permit_mutex);
}

bool shortcut_lend(struct shortcut *shortcut, struct read_point applied)
{
    if (shortcut == NULL)
        return false;
    mutex_lock(&shortcut->machine_mutex);
    bool has_read = shortcut->has_read;
    shortcut->has_read = false;
    shortcut->applied = applied;
    mutex_unlock(&shortcut->machine_mutex);
    return has_read;
}

/* The permit may be taken back before the query runs. That does no harm, because it was valid after the query came. */
bool shortcut_read(struct shortcut *shortcut, const struct mailraft_buffer *query, struct mailraft_buffer *reply)
{
    if (shortcut == NULL)
        return false;
    mutex_lock(&shortcut->permit_mutex);
    struct read_permit permit = shortcut->permit;
    mutex_unlock(&shortcut->permit_mutex);
    if (permit.until_us <= 0 || clock_boot_us() >= permit.until_us)
        return false;

    mutex_lock(&shortcut->machine_mutex);
    bool is_answered = shortcut->applied.index >= permit.index &&
                       shortcut_try_read(shortcut, query, clock_now_us() + permit.time_offset_us, reply);
    mutex_unlock(&shortcut->machine_mutex);
    return is_answered;
}

bool shortcut_borrow(struct shortcut *shortcut)
{
    if (shortcut == NULL)
        return false;
    mutex_lock(&shortcut->machine_mutex);
    if (shortcut->applied.index > 0)
        return true;
    mutex_unlock(&shortcut->machine_mutex);
    return false;
}

void shortcut_give_back(struct shortcut *shortcut)
{
    mutex_unlock(&shortcut->machine_mutex);
}

bool shortcut_borrow_behind(struct shortcut *shortcut, struct read_point *point)
{
    if (!shortcut_borrow(shortcut))
        return false;
    if (shortcut->applied.index < point->index) {
        shortcut_give_back(shortcut);
        return false;
    }
    point->index = shortcut->applied.index;
    if (shortcut->applied.time_us > point->time_us)
        point->time_us = shortcut->applied.time_us;
    return true;
}

void shortcut_prefetch(const struct shortcut *shortcut, const struct mailraft_buffer *const *queries, size_t count)
{
    const struct mailraft_machine *machine = shortcut->machine;
    if (count > 1 && machine->size > offsetof(struct mailraft_machine, prefetch_queries) &&
        machine->prefetch_queries != NULL)
        machine->prefetch_queries(machine->context, queries, count);
}

bool shortcut_try_read(struct shortcut *shortcut, const struct mailraft_buffer *query, int64_t time_us,
                       struct mailraft_buffer *reply)
{
    shortcut->has_read = true;
    return deferral_try_read(shortcut->machine, query, time_us, reply) == 0;
}
