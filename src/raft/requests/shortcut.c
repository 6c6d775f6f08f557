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
    raft_index applied_index;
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

void shortcut_lend(struct shortcut *shortcut, raft_index applied_index)
{
    if (shortcut == NULL)
        return;
    mutex_lock(&shortcut->machine_mutex);
    shortcut->applied_index = applied_index;
    mutex_unlock(&shortcut->machine_mutex);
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
    bool is_answered = shortcut->applied_index >= permit.index &&
                       deferral_try_read(shortcut->machine, query, clock_now_us() + permit.time_offset_us, reply) == 0;
    mutex_unlock(&shortcut->machine_mutex);
    return is_answered;
}

bool shortcut_borrow(struct shortcut *shortcut)
{
    if (shortcut == NULL)
        return false;
    mutex_lock(&shortcut->machine_mutex);
    if (shortcut->applied_index > 0)
        return true;
    mutex_unlock(&shortcut->machine_mutex);
    return false;
}

void shortcut_give_back(struct shortcut *shortcut)
{
    mutex_unlock(&shortcut->machine_mutex);
}
