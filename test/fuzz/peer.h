/* peer.h - the cluster in the targets that read messages of peers. It has the members 1 to 3, and we are member 1. */
#ifndef FUZZ_PEER_H
#define FUZZ_PEER_H

#include "mail/mailbox.h"

#define PEER_INCARNATION UINT64_C(0x0102030405060708) /* used by the seeds */

/* The byte between a hello and its verdict, in the input of hello_fuzz.c. */
enum {
    WE_CALL = 1,
    WE_HAVE_NO_SECRET = 2,
    WE_NEED_TLS = 4,
    PROOF_OF_OTHER_SECRET = 8,
    PROOF_FOR_OTHER_CHALLENGE = 16,
    PROOF_FOR_OTHER_MEMBER = 32,
    PROOF_FOR_OTHER_DIRECTION = 64,
    PROOF_IS_OUR_OWN = 128
};

static inline void peer_configure(struct mailbox_settings *settings)
{
    *settings = (struct mailbox_settings){.cluster_name = "test", .id = 1, .entry_bytes_max = 64 * 1024};
    settings->members.count = 3;
    for (int i = 0; i < 3; i++) {
        settings->members.list[i].id = i + 1;
        settings->members.list[i].peer = (struct address){"127.0.0.1", (uint16_t)(7101 + i)};
    }
    settings->data_id.bytes[0] = 1;
    settings->cluster_uuid.bytes[0] = 9;
}

#endif
