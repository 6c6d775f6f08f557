#include "raft/machine/deferral.h"

#define CLIENT_BITS (64 * DEFERRAL_WORDS)

/* Clients are numbered in the order of connecting, so neighbours never share a bit. */
static size_t bit_of(const struct letter *query)
{
    return (size_t)((query->client + (uint64_t)query->proposer.link.peer * 1021) % CLIENT_BITS);
}

bool deferral_holds(const struct deferral *deferral, const struct letter *query)
{
    return deferral->queries.first != NULL && query->client != CLIENT_NONE &&
           (deferral->clients[bit_of(query) / 64] >> bit_of(query) % 64 & 1) != 0;
}

void deferral_add(struct deferral *deferral, struct letter *query)
{
    deferral->clients[bit_of(query) / 64] |= UINT64_C(1) << bit_of(query) % 64;
    letter_list_add(&deferral->queries, query);
}

struct letter_list deferral_take_all(struct deferral *deferral)
{
    struct letter_list queries = deferral->queries;
    if (queries.first != NULL)
        *deferral = (struct deferral){.queries = {NULL, NULL}};
    return queries;
}

int64_t deferral_try_read(const struct mailraft_machine *machine, const struct mailraft_buffer *query, int64_t time_us,
                          struct mailraft_buffer *reply)
{
    if (machine->size > offsetof(struct mailraft_machine, try_read) && machine->try_read != NULL)
        return machine->try_read(machine->context, query->bytes, query->size, time_us, reply);
    machine->read(machine->context, query->bytes, query->size, time_us, reply);
    return 0;
}
