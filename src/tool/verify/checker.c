#include "tool/verify/checker.h"

#include "base/buffer.h"

static size_t count_open(const struct checker *checker)
{
    return checker->open.size / sizeof(int64_t);
}

void checker_see_mark(struct checker *checker, struct operation *call, int64_t number, int64_t times)
{
    int64_t *open = (void *)checker->open.bytes;
    size_t place = count_open(checker);
    while (place > 0 && open[place - 1] != number)
        place--;
    call->has_repetition |= times > 1;
    call->late += place > 0;
    if (place > 0 && call->number != 0) {
        open[place - 1] = open[count_open(checker) - 1];
        checker->open.size -= sizeof *open;
    }
}

void checker_fini(struct checker *checker)
{
    buffer_fini(&checker->open);
}

/* Compares `first`, because a write may already have made the missing key anew. */
static bool has_vanished(const struct operation *call, const struct operation *earlier)
{
    return earlier->value.first != 0 && call->value.first != earlier->value.first;
}

/* Judges what has happened since the latest acknowledged write. Only uncertain writes may have run. */
static enum violation judge_gap(const struct checker *checker, const struct operation *call, int64_t count,
                                int64_t last, struct operation *earlier)
{
    if (checker->written.is_partial)
        return VIOLATION_NONE;
    if (count < earlier->value.count)
        return VIOLATION_LOST;
    *earlier = checker->written;
    int64_t added = count - earlier->value.count;
    if (added > call->late || call->has_repetition)
        return VIOLATION_TWICE;
    return added < call->late || (added == 0 && last != earlier->number) ? VIOLATION_LOST : VIOLATION_NONE;
}

static enum violation judge_write(struct checker *checker, const struct operation *call, struct operation *earlier,
                                  bool may_evict)
{
    enum violation found = VIOLATION_UNPROVEN;
    if (!may_evict || !has_vanished(call, earlier))
        found = judge_gap(checker, call, call->value.count - 1, call->previous, earlier);
    checker->has_lost |= found == VIOLATION_LOST;
    checker->written = checker->newest = *call;
    return found;
}

static enum violation judge_read(struct checker *checker, const struct operation *call, const struct operation *earlier,
                                 bool may_evict)
{
    const struct counter_value *newest = &checker->newest.value;
    if (may_evict && has_vanished(call, earlier))
        return VIOLATION_UNPROVEN;
    if (call->value.count < earlier->value.count)
        return VIOLATION_STALE;
    if (checker->has_lost || call->value.first != newest->first || call->value.count <= newest->count)
        return VIOLATION_NONE;
    checker->newest = *call;
    int64_t most = checker->written.value.count + (int64_t)count_open(checker) + 1; /* one write may be in flight */
    return call->value.count > most && !checker->written.is_partial ? VIOLATION_TWICE : VIOLATION_NONE;
}

struct operation checker_begin(const struct checker *checker)
{
    return checker->newest;
}

enum violation checker_end(struct checker *checker, const struct operation *call, struct operation *earlier,
                           bool may_evict)
{
    if (call->outcome == OPERATION_UNCERTAIN && call->number != 0)
        mailraft_buffer_put(&checker->open, &call->number, sizeof call->number);
    if (call->outcome != OPERATION_OK)
        return VIOLATION_NONE;
    if (call->is_partial) {
        checker->written = *call;
        return VIOLATION_HALF;
    }
    enum violation found = call->number != 0 ? judge_write(checker, call, earlier, may_evict)
                                             : judge_read(checker, call, earlier, may_evict);
    int64_t difference = call->value.count - call->value.copy;
    bool is_half = difference != 0 && difference != checker->difference;
    checker->difference = difference;
    return is_half ? VIOLATION_HALF : found;
}

enum violation checker_finish(struct checker *checker, const struct operation *read, struct operation *earlier,
                              bool may_evict)
{
    *earlier = checker->written;
    if (may_evict && has_vanished(read, earlier))
        return VIOLATION_UNPROVEN;
    return judge_gap(checker, read, read->value.count, read->value.last, earlier);
}
