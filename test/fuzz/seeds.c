/* seeds.c - writes the initial inputs of the fuzz targets. `seeds FOLDER` makes FOLDER/TARGET/NAME for each. They are
 * part of the repository (test/fuzz/corpus), together with inputs that have found a fault. When a format changes, `make
 * fuzz-seeds` writes them again. The comment at the top of each target describes its input. */
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/memory.h"
#include "data/snapshot_codec.h"
#include "fuzz.h"
#include "mail/wire.h"
#include "memory_disk.h"
#include "peer.h"
#include "raft/members/configuration.h"
#include "storage/ballot.h"
#include "storage/identity.h"
#include "store/feature.h"
#include "store/operations.h"
#include "store/request.h"
#include "store/store.h"
#include "store/users/user_bulletin.h"

#define NUMBER_MAX (INT64_MAX - 1) /* the largest term, index or time */

static const char *folder;
static struct mailraft_buffer out; /* the seed that is being written */

/* ---- Writing a seed ---- */

static void put(const void *bytes, size_t size)
{
    mailraft_buffer_put(&out, bytes, size);
}

static void put_u8(unsigned value)
{
    uint8_t byte = (uint8_t)value;

    put(&byte, 1);
}

static void put_u16(unsigned value)
{
    put_u8(value);
    put_u8(value >> 8);
}

static void put_u32(uint32_t value)
{
    uint8_t bytes[4];

    bytes_put_u32(bytes, value);
    put(bytes, sizeof bytes);
}

static void put_u64(uint64_t value)
{
    uint8_t bytes[8];

    bytes_put_u64(bytes, value);
    put(bytes, sizeof bytes);
}

static void put_text(const char *text)
{
    put(text, strlen(text));
}

/* Saves the seed and begins the next one. */
static void save(const char *target, const char *name)
{
    char path[4096];
    FILE *file;

    snprintf(path, sizeof path, "%s/%s", folder, target);
    mkdir(path, 0777);
    snprintf(path, sizeof path, "%s/%s/%s", folder, target, name);
    file = fopen(path, "wb");
    if (file == NULL || fwrite(out.bytes, 1, out.size, file) != out.size || fclose(file) != 0) {
        perror(path);
        exit(EXIT_FAILURE);
    }
    buffer_clear(&out);
}

/* ---- Entries ---- */

static struct entry *config_entry(raft_term term, raft_index index)
{
    struct configuration configuration = {.feature_level = FEATURE_HIGHEST, .version = MAILRAFT_VERSION};
    struct mailbox_settings cluster;
    struct mailraft_buffer payload = {.bytes = NULL};
    struct entry *entry;

    peer_configure(&cluster);
    configuration.members = cluster.members;
    configuration.members.list[0].client = (struct address){"::1", 6401};
    configuration.uuid = cluster.cluster_uuid;
    configuration.data_ids[0] = cluster.data_id;
    configuration_encode(&configuration, &payload);
    entry = entry_new(ENTRY_CONFIG, term, index, 1000, payload.bytes, payload.size);
    buffer_fini(&payload);
    return entry;
}

static void put_entry(struct entry *entry)
{
    put(entry->bytes, entry->size);
    entry_drop(entry);
}

static void put_entries(raft_term term, raft_index first)
{
    static const uint8_t LEAD[8] = {1, 2, 3};

    put_entry(entry_new(ENTRY_NO_OP, term, first, 1000, LEAD, sizeof LEAD));
    put_entry(entry_new(ENTRY_COMMAND, term, first + 1, 1001, "a command", 9));
    put_entry(config_entry(term + 1, first + 2));
}

static void entry_begin(unsigned flags)
{
    put_u8(flags);
    put_u16(4096);
}

static void make_entries(void)
{
    entry_begin(1);
    put_entries(3, 7);
    save("entry", "three_entries");
    entry_begin(3);
    put_entries(3, 7);
    put("cut", 3);
    save("entry", "a_cut_entry");
    entry_begin(0);
    put_entry(entry_new(ENTRY_TIME, 1, 1, 1000, NULL, 0));
    save("entry", "an_entry_without_payload");
    entry_begin(0);
    put_entry(entry_new(ENTRY_CONFIG, 1, 1, 1000, "nobody", 6));
    save("entry", "a_config_of_nobody");
    entry_begin(1);
    put_entry(entry_new(ENTRY_COMMAND, NUMBER_MAX, NUMBER_MAX, NUMBER_MAX, NULL, 0));
    save("entry", "numbers_at_their_limits");
    entry_begin(0);
    put_entries(3, 7);
    out.bytes[out.size - 1] ^= 1;
    save("entry", "a_damaged_entry");
}

/* ---- Requests and replies ---- */

static void put_requests(void)
{
    requests_put(&out,
                 &(struct request){.kind = REQUEST_COMMAND, .number = 1, .bytes = (const uint8_t *)"do", .size = 2});
    requests_put(&out,
                 &(struct request){.kind = REQUEST_QUERY, .number = 2, .bytes = (const uint8_t *)"tell", .size = 4});
    requests_put(&out, &(struct request){.kind = REQUEST_QUERY_BEHIND, .number = 3});
    requests_put(&out, &(struct request){.kind = REQUEST_REPLICAS, .number = 4, .index = 9});
}

static void put_replies(void)
{
    replies_put(&out, &(struct reply){.outcome = OUTCOME_APPLIED,
                                      .number = 1,
                                      .index = 9,
                                      .leader_id = 2,
                                      .bytes = (const uint8_t *)"+OK\r\n",
                                      .size = 5});
    replies_put(&out, &(struct reply){.outcome = OUTCOME_NOT_EXECUTED, .number = 2, .leader_id = NO_ONE});
}

static void make_requests(void)
{
    put_u8(0);
    put_requests();
    save("requests", "each_kind_of_request");
    put_u8(1);
    put_replies();
    save("requests", "replies");
    put_u8(0);
    put_requests();
    put_u8(1);
    save("requests", "requests_and_a_byte");
}

/* ---- Messages of peers ---- */

static void put_hello_of(raft_id sender, enum channel channel, uint64_t connection, const char *cluster_name,
                         bool has_secret)
{
    struct mailbox_settings settings;
    struct hello hello = {.version_lowest = VERSION_LOWEST,
                          .version_highest = VERSION_HIGHEST,
                          .format_allowed = FORMAT_LIBRARY,
                          .sender = sender,
                          .receiver = 1,
                          .channel = channel,
                          .incarnation = PEER_INCARNATION,
                          .connection = connection,
                          .has_secret = has_secret};

    peer_configure(&settings);
    strcpy(hello.cluster_name, cluster_name);
    hello.members_checksum = members_checksum(&settings.members);
    hello.data_id.bytes[0] = 2;
    struct frame *frame = wire_write_hello(&hello);
    put(frame->bytes, frame->size);
    frame_free(frame);
}

static void put_hello(enum channel channel, uint64_t connection, const char *cluster_name)
{
    put_hello_of(2, channel, connection, cluster_name, false);
}

static void make_hellos(void)
{
    put_hello(CHANNEL_URGENT, 1, "test");
    save("hello", "an_urgent_connection");
    put_hello(CHANNEL_BULK, 7, "test");
    save("hello", "an_answer");
    put_hello(CHANNEL_URGENT, 1, "another");
    save("hello", "another_cluster");
    put_hello_of(1, CHANNEL_URGENT, 1, "test", false);
    save("hello", "from_ourselves");
    put_hello_of(4, CHANNEL_URGENT, 1, "test", false);
    save("hello", "from_a_stranger");
    put_hello(CHANNEL_URGENT, 1, "test");
    out.size--;
    save("hello", "a_cut_hello");
}

static void make_proof(const char *name, unsigned flags)
{
    put_hello_of(2, CHANNEL_BULK, 7, "test", true);
    put_u8(flags);
    put((uint8_t[1 + SECRET_PROOF_BYTES]){0}, 1 + SECRET_PROOF_BYTES);
    save("hello", name);
}

static void make_proofs(void)
{
    make_proof("the_proof_of_a_caller", 0);
    make_proof("the_proof_of_an_acceptor", WE_CALL);
    make_proof("another_secret", PROOF_OF_OTHER_SECRET);
    make_proof("a_replayed_proof", PROOF_FOR_OTHER_CHALLENGE);
    make_proof("a_proof_for_another_member", PROOF_FOR_OTHER_MEMBER);
    make_proof("a_proof_for_the_other_direction", PROOF_FOR_OTHER_DIRECTION);
    make_proof("a_reflected_proof", WE_CALL | PROOF_IS_OUR_OWN | PROOF_FOR_OTHER_DIRECTION);
}

/* Both ends of TLS write and get the other's bytes, by turns. */
static void put_turns(unsigned flags, unsigned turns)
{
    put_u8(flags);
    for (unsigned i = 0; i < turns; i++) {
        put_u8(2 + i % 2); /* WRITE */
        put_u16(100);
        put_u8(i % 2); /* PASS */
        put_u16(UINT16_MAX);
    }
}

static void make_tls(void)
{
    static const char *const NAMES[] = {"a_peer", "a_foreign_peer", "a_client", "a_foreign_client"};

    for (unsigned flags = 0; flags < 4; flags++) {
        put_turns(flags, 6);
        save("tls", NAMES[flags]);
    }
    put_turns(0, 2);
    put_u8(4); /* FORGE */
    put_u16(6);
    put_text("PING\r\n");
    save("tls", "plain_text_in_a_handshake");
}

static void put_message(const struct message *message)
{
    struct message said = *message;

    said.server_id = 2;
    struct frame *frame = wire_write_message(&said, NULL, true);
    put(frame->bytes, frame->size);
    frame_free(frame);
}

static void put_entries_message(void)
{
    struct message message = {.type_of_message = REQUEST_APPEND_ENTRIES,
                              .curr_term = 4,
                              .server_id = 2,
                              .prev_index = 6,
                              .prev_term = 2,
                              .commit_index = 5,
                              .round = 8,
                              .time_us = 12345,
                              .entry_count = 3};
    struct batch *entries = batch_new();
    struct frame *frame;

    batch_add(entries, entry_new(ENTRY_NO_OP, 3, 7, 1000, NULL, 0));
    batch_add(entries, entry_new(ENTRY_COMMAND, 3, 8, 1001, "a command", 9));
    batch_add(entries, config_entry(4, 9));
    frame = wire_write_message(&message, entries, true);
    put(frame->bytes, frame->own_size);
    for (size_t i = 0; i < entries->count; i++)
        put(entries->list[i]->bytes, entries->list[i]->size);
    frame_free(frame);
    batch_free(entries);
}

static void put_body_message(enum message_type type, size_t large_bytes)
{
    struct message message = {.type_of_message = type,
                              .curr_term = 4,
                              .server_id = 2,
                              .request_incarnation = 5,
                              .request_connection = 1,
                              .request_channel = CHANNEL_CLIENTS,
                              .large_bytes = large_bytes};
    struct mailraft_buffer kept = out;
    struct frame *frame;

    out = (struct mailraft_buffer){.bytes = NULL};
    if (type == FORWARD)
        put_requests();
    else if (type == FORWARDED)
        put_replies();
    frame = wire_write_body(&message, out.bytes, out.size);
    buffer_fini(&out);
    out = kept;
    put(frame->bytes, frame->size);
    frame_free(frame);
}

static const struct {
    const char *name;
    size_t offset; /* offset of a number with 64 bits */
} NUMBERS[] = {
    {"term", offsetof(struct message, curr_term)},
    {"prev_index", offsetof(struct message, prev_index)},
    {"prev_term", offsetof(struct message, prev_term)},
    {"last_log_index", offsetof(struct message, last_log_index)},
    {"last_log_term", offsetof(struct message, last_log_term)},
    {"commit_index", offsetof(struct message, commit_index)},
    {"round", offsetof(struct message, round)},
    {"time", offsetof(struct message, time_us)},
    {"match_index", offsetof(struct message, match_index)},
    {"rejected_index", offsetof(struct message, rejected_index)},
    {"conflict_term", offsetof(struct message, conflict_term)},
    {"conflict_index", offsetof(struct message, conflict_index)},
    {"part_offset", offsetof(struct message, part_offset)},
    {"file_bytes", offsetof(struct message, file_bytes)},
};

static void make_peers(void)
{
    put_u8(1);
    put_hello(CHANNEL_URGENT, 1, "test");
    put_message(&(struct message){.type_of_message = REQUEST_PRE_VOTE,
                                  .curr_term = 4,
                                  .last_log_index = 9,
                                  .last_log_term = 3,
                                  .data_id = {{1}},
                                  .round = 5});
    put_message(&(struct message){.type_of_message = RESPONSE_PRE_VOTE,
                                  .curr_term = 4,
                                  .refusal = REFUSAL_VOTED,
                                  .refusal_detail = 3,
                                  .round = 5});
    put_message(&(struct message){.type_of_message = REQUEST_VOTE, .curr_term = 4, .transfer = true, .round = 6});
    put_message(&(struct message){.type_of_message = RESPONSE_VOTE, .curr_term = 4, .vote_granted = true, .round = 6});
    put_message(&(struct message){.type_of_message = REQUEST_APPEND_ENTRIES, .curr_term = 4, .round_trip_max_us = 7});
    put_message(&(struct message){.type_of_message = RESPONSE_APPEND_ENTRIES,
                                  .curr_term = 4,
                                  .rejected_index = 9,
                                  .conflict_term = 2,
                                  .conflict_index = 5,
                                  .request_incarnation = 5,
                                  .request_connection = 1});
    put_message(&(struct message){.type_of_message = RESPONSE_INSTALL_SNAPSHOT,
                                  .curr_term = 4,
                                  .prev_index = 9,
                                  .prev_term = 2,
                                  .part_offset = 7,
                                  .file_bytes = 11});
    put_message(&(struct message){.type_of_message = TIMEOUT_NOW, .curr_term = 4});
    save("peer", "each_urgent_message");
    put_u8(1);
    put_hello(CHANNEL_BULK, 1, "test");
    put_entries_message();
    save("peer", "entries");
    put_u8(1);
    put_hello(CHANNEL_CLIENTS, 1, "test");
    put_message(&(struct message){.type_of_message = LINK_PROBE, .round = 1, .stuck_channels = 2, .still_channels = 6});
    put_message(&(struct message){.type_of_message = LINK_PROBE, .round = 2, .wants_padding = true, .is_padded = true});
    save("peer", "probes");
    put_u8(1);
    put_hello(CHANNEL_URGENT, 1, "test");
    put_message(
        &(struct message){.type_of_message = REQUEST_DISK_CHECK, .prev_term = 1, .round = 1, .time_us = 250000});
    put_message(&(struct message){.type_of_message = RESPONSE_DISK_CHECK, .round = 1, .has_synced = true});
    save("peer", "disk_check");
    put_u8(1);
    put_hello(CHANNEL_URGENT, 1, "test");
    put_message(&(struct message){.type_of_message = REQUEST_STOP, .ends_quorum = true, .time_us = 8000000});
    put_message(&(struct message){.type_of_message = RESPONSE_STOP, .stops = true, .is_settled = true});
    save("peer", "stop");
    put_u8(1);
    put_hello(CHANNEL_CLIENTS, 1, "test");
    put_body_message(FORWARD, 0);
    put_body_message(FORWARDED, 0);
    put_body_message(FORWARDED, 5);
    put("large", 5);
    put_body_message(FORWARD, 5);
    put("short", 4);
    save("peer", "requests_and_replies");
    put_u8(1);
    put_hello(CHANNEL_CLIENTS, 1, "test");
    put_body_message(REQUEST_INSTALL_SNAPSHOT, 4);
    put("part", 4);
    put_body_message(REQUEST_INSTALL_SNAPSHOT, 0);
    put_body_message(REQUEST_INSTALL_SNAPSHOT, SNAPSHOT_PART_BYTES + 1);
    save("peer", "parts_of_a_snapshot");
    put_u8(1);
    put_hello(CHANNEL_URGENT, 1, "test");
    put_message(&(struct message){.type_of_message = RESPONSE_APPEND_ENTRIES,
                                  .curr_term = NUMBER_MAX,
                                  .prev_index = NUMBER_MAX,
                                  .prev_term = NUMBER_MAX,
                                  .last_log_index = NUMBER_MAX,
                                  .last_log_term = NUMBER_MAX,
                                  .commit_index = NUMBER_MAX,
                                  .round = NUMBER_MAX,
                                  .time_us = NUMBER_MAX,
                                  .match_index = NUMBER_MAX,
                                  .rejected_index = NUMBER_MAX,
                                  .conflict_term = NUMBER_MAX,
                                  .conflict_index = NUMBER_MAX,
                                  .part_offset = NUMBER_MAX,
                                  .file_bytes = NUMBER_MAX});
    save("peer", "numbers_at_their_limits");
    for (size_t i = 0; i < sizeof NUMBERS / sizeof *NUMBERS; i++) {
        struct message message = {.type_of_message = RESPONSE_VOTE};
        char name[64];
        snprintf(name, sizeof name, "%s_beyond_its_limit", NUMBERS[i].name);
        *(uint64_t *)((char *)&message + NUMBERS[i].offset) = NUMBER_MAX + 1;
        put_u8(1);
        put_hello(CHANNEL_URGENT, 1, "test");
        put_message(&message);
        save("peer", name);
    }
    put_u8(3);
    put_hello(CHANNEL_BULK, 1, "test");
    put_entries_message();
    put_entries_message();
    save("peer", "entries_twice");
    put_u8(0);
    put_hello(CHANNEL_BULK, 1, "test");
    put_entries_message();
    out.bytes[out.size - 1] ^= 1;
    save("peer", "damaged_entries");
}

/* ---- Files ---- */

static void put_slot(uint32_t version, uint64_t sequence, uint64_t term, int64_t voted_for)
{
    uint8_t bytes[40];

    bytes_put_u32(bytes, 0x544c4c42u);
    bytes_put_u32(bytes + 4, version);
    bytes_put_u64(bytes + 8, sequence);
    bytes_put_u64(bytes + 16, term);
    bytes_put_u64(bytes + 24, (uint64_t)voted_for);
    bytes_put_u64(bytes + 32, bytes_checksum(bytes, 32));
    put(bytes, sizeof bytes);
}

/* The newer slot has term 4 with a vote for node 2, and the older one has term 4 without a vote. */
static void put_ballot(unsigned flags, unsigned cut)
{
    put_u8(flags);
    put_u8(cut);
    put_slot(1, 9, 4, 2);
    put_slot(1, 8, 4, -1);
}

static void make_ballots(void)
{
    put_ballot(3, 0);
    put("\0\1\0\3\1\2\2\3\4", 9);
    save("ballot", "saves_and_damage");
    put_ballot(0, 0);
    out.bytes[2] ^= 1;
    save("ballot", "a_damaged_slot");
    put_u16(3);
    put_slot(1, 5, 4, -1);
    put_slot(1, 6, 5, 2);
    save("ballot", "the_second_slot_is_newer");
    put_u16(3);
    put_slot(1, NUMBER_MAX - 8, NUMBER_MAX - 4, INT32_MAX);
    put_slot(1, NUMBER_MAX - 8, NUMBER_MAX - 4, INT32_MAX);
    put("\0\1\0\3", 4);
    save("ballot", "numbers_near_their_limits");
    put_ballot(4, 100);
    save("ballot", "a_cut_file");
    put_ballot(3, 0);
    out.bytes[2 + 4] = 2;
    save("ballot", "a_newer_version");
    put_ballot(3, 0);
    out.bytes[2 + 16] = 3;
    save("ballot", "slots_that_contradict");
}

static void put_identity(unsigned flags)
{
    struct identity identity = {.node_id = 3, .cluster_name = "test", .data_id = {{1}}, .cluster_uuid = {{9}}};
    struct mailraft_error err;

    put_u8(flags);
    identity_write("/identity", &identity, &err);
    put(memory_disk_at("/identity")->bytes, memory_disk_at("/identity")->size);
}

static void make_identities(void)
{
    put_identity(1);
    save("identity", "ours");
    put_identity(1);
    out.bytes[1 + 4] = 99;
    save("identity", "a_newer_version");
    put_identity(0);
    out.bytes[1 + 50] ^= 1;
    save("identity", "damaged");
}

/* Puts a frame of the log. count: number of entries. back: how many entries they replace. */
static void put_write(unsigned count, unsigned back)
{
    put_u8(count);
    if (count > 0)
        put_u8(back);
    for (unsigned i = 0; i < count; i++) {
        put_u8(i + 4 * back);
        put_u8(50 * i + 60);
    }
}

static void put_log(unsigned flags)
{
    put_u8(flags);
    put_u8(8);
    if (flags & 8)
        put_u8(1); /* only the first frame is packed */
    put_write(3, 0);
    put_write(4, 0);
    put_write(0, 0);
    put_write(2, 3);
    put_write(4, 0);
    put_write(4, 0);
    put_write(4, 1);
    put_write(0, 0);
}

static void put_damage(unsigned kind, unsigned which, unsigned at)
{
    put_u8(kind);
    put_u8(which);
    put_u16(at);
}

static void put_forged(unsigned flags, unsigned frames, uint64_t number)
{
    put_u8(flags);
    put_u8(frames);
    put_u64(number);
}

static void make_aligned_logs(void)
{
    put_log(8 + 2);
    save("log", "aligned");
    put_log(8 + 2);
    put_damage(1, 2, 2);
    save("log", "aligned_with_a_hole");
    put_log(8 + 16);
    put_damage(1, 2, 2);
    save("log", "aligned_with_a_hole_and_alone");
    put_log(8);
    put_damage(1, 1, 128);
    save("log", "aligned_with_entries_to_salvage");
    put_log(8 + 2);
    put_damage(4, 1, 9000);
    save("log", "aligned_with_a_short_file");
    put_u8(8 + 1);
    put_u8(2);
    put_u8(0);
    put_u64(0);
    put("\2\12\12\1\5", 5);
    save("log", "aligned_and_forged");
}

static void make_logs(void)
{
    put_log(0);
    save("log", "whole");
    put_log(2);
    save("log", "whole_with_a_file_made_ahead");
    put_log(2);
    put_damage(1, 0, 1);
    save("log", "a_torn_witness");
    put_log(2);
    put_damage(1, 0, 1);
    put_damage(1, 1, 2);
    save("log", "two_torn_frames");
    put_log(2);
    put_damage(1, 2, 1);
    save("log", "a_torn_frame_that_others_build_on");
    put_log(0);
    put_damage(0, 0, 0);
    put_u8(255);
    save("log", "a_damaged_header");
    put_log(0);
    put_damage(5, 0, 0);
    save("log", "a_missing_file");
    put_log(0);
    put_damage(4, 1, 9000);
    save("log", "a_short_file");
    put_log(2);
    put_damage(3, 1, 10000);
    put_u8(5);
    put("dirty", 5);
    save("log", "dirt_behind_the_end");
    put_u8(0);
    put_u8(1);
    put_write(2, 0);
    put_damage(1, 0, 1);
    save("log", "only_a_torn_frame");
    put_u8(0);
    put_u8(3);
    put_write(2, 0);
    put_write(1, 2);
    put_write(1, 0);
    save("log", "everything_replaced");
    put_forged(1, 2, 0);
    put("\2\12\12\1\5", 5);
    save("log", "forged_well");
    put_forged(1, 2, 0);
    put("\2\12\12\101\2\3\0\5\1\0\0", 11);
    save("log", "forged_ill");
    put_forged(5, 0, 0);
    put_u8(1);
    put_u16(4096);
    save("log", "forged_small_file");
}

/* ---- The store ---- */

static void put_key(unsigned in, const char *name, const char *value, int64_t expiry_ms, unsigned raw)
{
    put_u8(2);
    put_u8(in);
    put_u8(raw);
    put_u32((uint32_t)strlen(name));
    put_u32((uint32_t)strlen(value));
    put_u64(5);
    put_u64((uint64_t)expiry_ms);
    put_text(name);
    put_text(value);
}

/* A removal comes behind the head. */
static void put_snapshot_head(unsigned flags, int64_t wall_offset_us, bool secret)
{
    uint8_t head[SNAPSHOT_CODEC_HEAD_BYTES] = {0};

    put_u8(flags);
    put_u64(1000000);
    bytes_put_u32(head, 0x4e53564bu);
    bytes_put_u32(head + 4, 1);
    bytes_put_u64(head + 8, 9);
    bytes_put_u64(head + 16, 500000);
    bytes_put_u64(head + 24, (uint64_t)wall_offset_us);
    head[32] = 2;
    head[36] = secret;
    memcpy(head + 40, "sixteen letters!", secret ? 16 : 0);
    head[56] = 5;
    put(head, sizeof head);
    put_u8(1);
    put_u64(77);
    put_u64(4);
    put_u64(6);
}

static void save_snapshot(const char *name)
{
    put_u8(4);
    save("snapshot_codec", name);
}

/* A leaf with one item, which has an order and a name. */
static void put_leaf(unsigned flags)
{
    put_u8(5);
    put_u8(flags);
    put_u32(10);
    put_u8(1 << 2 | 1);
    put_u64(7);
    put_text("m");
}

static void make_snapshots(void)
{
    put_snapshot_head(1, 0, true);
    put_key(0, "list", "", 900, 2 * TYPE_LIST);
    put_leaf(2);
    put_key(0, "zset", "", KEY_STAYS, 2 * TYPE_ZSET);
    put_leaf(0);
    put_leaf(0);
    put_leaf(3);
    save_snapshot("collections");
    put_snapshot_head(1, -55, true);
    put_key(0, "plain", "value", KEY_STAYS, 0);
    put_key(0, "soon", "x", 900, 0);
    put_key(0, "expired", "y", -7, 0);
    put_key(15, "latest", "w", KEY_STAYS - 1, 0);
    put_key(15, "", "raw", KEY_STAYS, 1);
    save_snapshot("each_kind_of_key");
    put_snapshot_head(1, 0, false);
    save_snapshot("no_keys");
    put_snapshot_head(1, 0, false);
    put_key(0, "a", "b", KEY_STAYS, 0);
    save_snapshot("keys_without_a_secret");
    put_snapshot_head(1, 0, true);
    put_key(0, "a", "b", KEY_STAYS, 0);
    put_key(0, "a", "c", KEY_STAYS, 0);
    save_snapshot("a_key_twice");
    put_snapshot_head(0, 0, true);
    save_snapshot("another_digest");
    put_snapshot_head(1, 0, true);
    put_key(0, "a", "b", KEY_STAYS, 0);
    save("snapshot_codec", "without_an_end");
}

static unsigned database; /* of the next operations */

static void put_op(enum store_op op, const char *const *words)
{
    size_t count = 0;

    while (words[count] != NULL)
        count++;
    put_u8((unsigned)op - 1);
    put_u8((unsigned)count | database << 4);
    for (size_t i = 0; i < count; i++) {
        put_u8((unsigned)strlen(words[i]));
        put_text(words[i]);
    }
}

#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

static void put_ask(unsigned deed, enum store_op op, const char *const *words)
{
    put_u8(deed);
    put_u8(0);
    put_u8(0);
    put_op(op, words);
}

/* "^" is a long word, and "=1,2" a row of u64. */
static void put_word(char *word)
{
    size_t size_at = out.size;

    put_u8(0);
    if (word[0] == '^')
        buffer_print(&out, "%250s", word);
    else if (word[0] != '=')
        put_text(word);
    else
        while (*word != '\0')
            put_u64(strtoull(word + 1, &word, 10));
    out.bytes[size_at] = (uint8_t)(out.size - size_at - 1);
}

/* The first word is the name of an operation. */
static void put_line(char *line)
{
    const char *name = strsep(&line, " ");
    enum store_op op = 1;

    while (strcmp(STORE_OPERATIONS[op].name, name) != 0)
        op++;
    put_ask(store_op_is_read(op), op, WORDS(NULL));
    for (size_t count_at = out.size - 1; line != NULL; out.bytes[count_at]++)
        put_word(strsep(&line, " "));
}

/* Saves commands with ';' between them. An empty one stands for a snapshot. In the end, all leases expire. */
static void save_lines(const char *name, const char *lines)
{
    char *copy = strdup(lines);

    for (char *rest = copy, *line; (line = strsep(&rest, ";")) != NULL;)
        if (*line == '\0')
            put_u8(6);
        else
            put_line(line);
    put("\5\0\0\0\1\0\0\0\0\0\0\0\0\0", 14);
    save("store", name);
    free(copy);
}

static void make_waiters(void)
{
    char lines[1024];

    snprintf(lines, sizeof lines,
             "await =1,1,1,%d,9000,0 a b 0;await =1,2,1,%d,9000,0 c a left right 0;"
             "await =2,1,1,%d,9000,0 0 1 z min count 2;xgroup|create create x g $ mkstream;"
             "await =2,2,1,%d,9000,0 group g c block 0 streams x >;await =2,3,1,%d,9000,0 block 0 streams x $;"
             "rpush c 1 2;;zadd z 1 m;xadd x * f v;await =1,1,1,%d,9000,1 a b 0;attend =1 =1,1,0,2,1,1",
             STORE_BLPOP, STORE_BLMOVE, STORE_BZMPOP, STORE_XREADGROUP, STORE_XREAD, STORE_BLPOP);
    save_lines("waiters", lines);
}

static void make_types(void)
{
    save_lines("lists", "rpush a 1 ^ ^ 2 ^ 1;copy a b;;linsert a before 2 x;lset a 1 y;lrem a -1 1;lrange a 0 -1;"
                        "lpos a 2 rank -1 count 0;lmove a b left right;ltrim b 1 -2;lmpop 2 c a left count 2;"
                        "sort b by *->f get # limit 0 9 alpha desc store c");
    save_lines("hashes_and_sets", "hset h f 1 g ^ ^ ^;sadd a 1 2 x ^;;hincrbyfloat h f 1.5;hscan h 0 match * count 1;"
                                  "hrandfield h -3 withvalues;hdel h g;smove a b x;sunionstore c a b;sdiff c b;"
                                  "sintercard 2 a c limit 1;spop c 2");
    save_lines("expiring_fields",
               "hset h f 1 g ^;hpexpire h 1 nx fields 1 f;hsetex h px 2 fields 1 ^ v;;hgetall h;"
               "hgetex h persist fields 1 g;httl h fields 1 f;hgetdel h fields 1 g;msetex 1 a b px 1");
    save_lines("sorted_sets", "zadd a 1 ^ 2 ^2 inf m;;zadd a gt ch incr 1 n;zrangestore b a (9 0 byscore rev limit 0 2;"
                              "zunionstore c 2 a b weights 0 2 aggregate max;zrange c 0 -1 withscores;"
                              "zremrangebylex c [m +;zpopmax a 2;geoadd g 13 38 p 15 37 q;geodist g p q km;"
                              "geosearch g frommember p bybox 500 500 km asc withcoord;georadius g 15 37 9 mi store b");
    save_lines("streams", "xadd x 1 f ^;xadd x 2-* ^ ^;xgroup|create create x g 0;xreadgroup group g c streams x >;;"
                          "xclaim x g d 0 1 idle 5 force;xdel x 2;xautoclaim x g e 0 0 count 5;xpending x g - + 9;"
                          "xinfo|stream stream x full;xrange x - +;xack x g 1;xtrim x maxlen ~ 0;"
                          "xsetid x 9 entriesadded 9;xgroup|delconsumer delconsumer x g c");
    save_lines("bits", "setbit a 99 1;bitfield b overflow sat incrby i5 #3 99 get u8 0;bitop xor c a b;"
                       "bitpos c 1 0 -1 bit;lcs a c idx;pfadd p 1 2;pfmerge q p;setrange q 17 x;pfcount p q");
    save_lines("messages", "set-events KEA;register =1,1,1,1 c =0,2 c* =1,1;;publish c m;pubsub|channels channels *;"
                           "pubsub|numsub numsub c;get-events;set a 1 px 5");
}

static void put_stamped(unsigned deed, enum store_op op, const char *const *words, unsigned version, const char *name)
{
    size_t flags_at = out.size + 1;

    put_ask(deed, op, words);
    out.bytes[flags_at] = STORE_STAMPED;
    put_u8(version);
    put_u8((unsigned)strlen(name));
    put_text(name);
}

static void make_stamps(void)
{
    put_ask(0, STORE_CHANGE_USER, WORDS("b", "bob", "on", "nopass", "~a*", "+get"));
    put_stamped(0, STORE_SET, WORDS("a", "1"), 1, "bob");
    put_ask(0, STORE_CHANGE_USER, WORDS("", "bob", "(%R~b &c +set)", "off"));
    put_stamped(1, STORE_GET, WORDS("a"), 1, "bob");
    put_stamped(0, STORE_SCRIPT_LOAD, WORDS("LOAD", "return 1"), 1, "bob");
    put_u8(6); /* a snapshot */
    put_ask(0, STORE_CHANGE_USER, WORDS("", "default", "resetkeys"));
    put_ask(0, STORE_DELETE_USERS, WORDS("b", "bob", "nobody", "default"));
    put_stamped(0, STORE_INCR, WORDS("a"), 200, "bob");
    put_ask(1, STORE_GET_USERS, WORDS("version:"));
    put_ask(1, STORE_GET_USERS, WORDS("version:bob"));
    save("store", "users");
}

static void put_bulletin(struct bulletin head, uint64_t generation, const char *line)
{
    struct mailraft_buffer bulletin = {.bytes = NULL};

    bulletin_put_head(head, &bulletin);
    bulletin_put_record((struct user_record){generation, head.version, text_from(line)}, &bulletin);
    put_u32((uint32_t)bulletin.size);
    put_u8(1);
    put(bulletin.bytes, bulletin.size);
    put_u64(0); /* the target corrects the checksum */
    buffer_fini(&bulletin);
}

static void make_users(void)
{
    put_u8(1);
    put_u32(1);
    put_u64(7);
    put_text("bob on nopass ~a* &b +@all -get\ndefault off\n");
    put_u64(0);
    save("users", "a_text");
    for (int is_torn = 0; is_torn < 2; is_torn++) {
        put_u8(1);
        put_u32(2);
        put_bulletin((struct bulletin){.kind = BULLETIN_ALL, .version = 3}, 4, "bob on nopass ~a* (%R~b +get)");
        put_bulletin((struct bulletin){.kind = BULLETIN_SOME, .version = 5, .base = 3}, GENERATION_NONE, "bob");
        put_bulletin((struct bulletin){.kind = BULLETIN_SOME, .version = 8, .base = 5}, 9, "bob off &* +@read");
        put_text(is_torn ? "torn" : "");
        save("users", is_torn ? "torn" : "changes");
    }
}

/* Calls each operation with as few arguments as it takes. A short run of the fuzzer would reach a new operation only
 * by chance. Those without arguments come first, while the store has never had any. */
static void make_every_operation(void)
{
    for (int count = 0; count <= 8; count++)
        for (enum store_op op = 1; op <= STORE_OP_LAST; op++) {
            if (abs(STORE_OPERATIONS[op].arity) - 1 != count)
                continue;
            put_ask(store_op_is_read(op), op, WORDS("1", "1", "1", "1", "1", "1", "1", "1") + 8 - count);
        }
    save("store", "every_operation");
}

static void make_stores(void)
{
    put_ask(0, STORE_SET, WORDS("a", "1", "PX", "1000"));
    put_ask(0, STORE_INCR, WORDS("a"));
    put_ask(0, STORE_APPEND, WORDS("b", "xyz"));
    put_ask(0, STORE_INCR, WORDS("b"));
    put_ask(1, STORE_GET, WORDS("a"));
    put_ask(1, STORE_SCAN, WORDS("0", "MATCH", "*", "COUNT", "5"));
    put_ask(0, STORE_MSET, WORDS("c", "3", "d", "4"));
    put_u8(6); /* a snapshot */
    put_u8(5); /* time passes */
    put("\xff\xff\xff\xff\0\0\0\0\0\0\0\0\0", 13);
    put_ask(1, STORE_DBSIZE, WORDS(NULL));
    save("store", "strings");
    put_u8(0);
    put_u8(STORE_TRANSACTION | STORE_RESP3);
    put_u8(0x21);
    put_u64(0);
    put_u8(1);
    put_text("a");
    put_op(STORE_SET, WORDS("a", "1"));
    put_op(STORE_GETEX, WORDS("a", "EXAT", "99999999999"));
    put_op(STORE_EXPIRETIME, WORDS("a"));
    put_ask(1, STORE_OBJECT, WORDS("ENCODING", "a"));
    put_ask(1, STORE_KEYS, WORDS("[a-b]*"));
    put_ask(0, STORE_COPY, WORDS("a", "b", "REPLACE"));
    put_ask(0, STORE_INCRBYFLOAT, WORDS("b", "1.5e3"));
    save("store", "a_transaction");
    put_ask(0, STORE_SET, WORDS("a", "1", "PX", "1000"));
    put_ask(0, STORE_MOVE, WORDS("a", "15"));
    put_ask(0, STORE_SET, WORDS("b", "2"));
    put_ask(0, STORE_COPY, WORDS("b", "b", "DB", "15"));
    database = 15;
    put_ask(1, STORE_MGET, WORDS("a", "b"));
    put_ask(0, STORE_FLUSHDB, WORDS(NULL));
    database = 0;
    put_ask(1, STORE_STATE, WORDS(NULL));
    save("store", "two_databases");
    put_ask(0, STORE_SET, WORDS("a", "1", "PX", "1000"));
    put_u8(0);
    put_u8(STORE_TRANSACTION);
    put_u8(0x30);
    put_op(STORE_SCRIPT_LOAD, WORDS("LOAD", "return 1"));
    put_op(STORE_INCR, WORDS("a"));
    put_op(STORE_MOVE, WORDS("a", "1"));
    put_op(STORE_APPEND, WORDS("b", "xyz"));
    put_ask(0, STORE_SET, WORDS("c", "2"));
    put_ask(0, STORE_SCRIPT_FLUSH, WORDS("FLUSH"));
    save("store", "trials");
    put_ask(0, STORE_SETRANGE, WORDS("a", "1048000", "x"));
    put_ask(0, STORE_SETRANGE, WORDS("b", "1048000", "x"));
    put_ask(0, STORE_LITERAL, WORDS("+OK"));
    put_ask(1, STORE_VERSIONS, WORDS("a", "b"));
    put_ask(1, STORE_STATE, WORDS(NULL));
    put_ask(0, STORE_FLUSHALL, WORDS(NULL));
    save("store", "no_room");
    put_ask(0, STORE_SETRANGE, WORDS("a", "131070", "xyz"));
    put_ask(0, STORE_APPEND, WORDS("a", "xyz"));
    put_ask(0, STORE_SETRANGE, WORDS("a", "65535", "xyz"));
    put_ask(0, STORE_PEXPIRE, WORDS("a", "1000"));
    put_ask(0, STORE_RENAME, WORDS("a", "b"));
    put_ask(0, STORE_SET, WORDS("b", "1"));
    save("store", "a_large_value");
    for (unsigned deed = 2; deed <= 4; deed++) {
        struct mailraft_buffer bytes = {.bytes = NULL};
        struct store_request request;
        store_request_begin(&request, &bytes, 0);
        store_request_ops(&request);
        store_request_op(&request, deed == 4 ? STORE_GET : STORE_INCR, &(struct text){(const uint8_t *)"n", 1}, 1);
        put_u8(deed);
        put_u16((unsigned)bytes.size);
        put(bytes.bytes, bytes.size);
        buffer_fini(&bytes);
    }
    /* A settled request without watches, and with one operation that no program knows. */
    static const uint8_t UNKNOWN[] = {
        STORE_SETTLED, [1 + STORE_SETTLED_BYTES + 4] = 1, 0, 0, 0, 0xff, 0x7f, 0, 0, 0, 0, 0};
    put_u8(3);
    put_u16(sizeof UNKNOWN);
    put(UNKNOWN, sizeof UNKNOWN);
    save("store", "raw_requests");
}

/* ---- Clients ---- */

static void make_sessions(void)
{
    static const struct {
        const char *name, *bytes;
    } STREAMS[] = {
        {"strings",
         "SET a 1\r\nINCR a\r\nGET a\r\n*2\r\n$3\r\nGET\r\n$1\r\nb\r\nMSET x 1 y 2\r\nMGET x y z\r\nDEL x\r\n"},
        {"a_transaction",
         "WATCH a\r\nMULTI\r\nSET a 1\r\nGET a\r\nNOPE\r\nEXEC\r\nMULTI\r\nINCR a\r\nPING\r\nEXEC\r\n"},
        {"databases", "SET a 1\r\nSELECT 3\r\nWATCH a\r\nMULTI\r\nSET a 2\r\nSELECT 4\r\nSET a 3\r\nEXEC\r\nGET "
                      "a\r\nMOVE a 5\r\nSELECT "
                      "99\r\nSELECT 5\r\nGET a\r\nFLUSHDB\r\nINFO keyspace\r\n"},
        {"hello", "HELLO 3 SETNAME me\r\nGET a\r\nSUBSCRIBE +switch-master\r\nCLIENT LIST\r\nINFO\r\nPING x\r\n"},
        {"waiting", "SET a 1\r\nWAIT 2 100\r\nWAIT 5 100\r\nDEBUG SLEEP 0.1\r\nGET a\r\nQUIT\r\n"},
        {"reset", "HELLO 3\r\nMULTI\r\nRESET\r\nPING x\r\nCLIENT SETNAME me\r\nCLIENT GETNAME\r\n"},
        {"silence", "CLIENT REPLY SKIP\r\nSET a 1\r\nGET a\r\nCLIENT REPLY OFF\r\nGET a\r\nCLIENT REPLY ON\r\n"},
        {"what_it_knows",
         "COMMAND COUNT\r\nCOMMAND DOCS get\r\nCONFIG GET *\r\nSENTINEL masters\r\nROLE\r\nECHO \"a b\"\r\n"},
        {"caching",
         "HELLO 3\r\nCLIENT TRACKING ON OPTIN NOLOOP\r\nCLIENT CACHING YES\r\nMGET a b\r\nSET a 1\r\nFLUSHALL\r\n"},
        {"prefixes",
         "HELLO 3\r\nCLIENT TRACKING ON REDIRECT 1 BCAST PREFIX a\r\nMSET a 1 ab 2\r\nCLIENT TRACKINGINFO\r\n"},
        {"monitoring", "MONITOR\r\nSET a 1\r\nMULTI\r\nGET a\r\nEXEC\r\nRESET\r\nPING\r\n"},
        {"wrong", "SET a\r\n*1\r\n$-1\r\n"},
        {"keys",
         "SET k 5 EX 100\r\nTTL k\r\nSCAN 0 MATCH k* COUNT 10\r\nKEYS *\r\nRANDOMKEY\r\nOBJECT FREQ k\r\nTYPE k\r\n"},
    };

    for (size_t i = 0; i < sizeof STREAMS / sizeof *STREAMS; i++) {
        put_u8(0);
        put_text(STREAMS[i].bytes);
        put_u8(3);
        save("session", STREAMS[i].name);
        put_u16(255);
        put_text(STREAMS[i].bytes);
        save("resp", STREAMS[i].name);
    }
    put_u16(0x0320);
    put_text("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$3\r\nxyz\r\n*1\r\n$4\r\nPI");
    save("resp", "a_request_under_way");
}

static void make_logins(void)
{
    put_u8(64); /* WITH_PASSWORD */
    put_text("GET a\r\nAUTH sesame\r\nSET a 1\r\nRESET\r\nGET a\r\nHELLO 3 AUTH default sesame\r\nGET a\r\n");
    put_u8(3);
    save("session", "logins");
    put_u8(64);
    put_text("AUTH guess\r\nHELLO 3\r\nMULTI\r\nSET a 1\r\nEXEC\r\nRESET\r\nEVAL return 0\r\nINFO\r\nQUIT\r\n");
    put_u8(3);
    save("session", "no_login");
}

static void put_say(unsigned client, const char *text)
{
    put_u8(client * 64);
    put_u8((unsigned)strlen(text));
    put_text(text);
}

static void put_event(unsigned client, unsigned event)
{
    put_u8(client * 64 + event);
}

/* The numbers are those of the events in session_fuzz.c. */
static void make_events(void)
{
    put_u8(128);
    put_event(0, 2); /* the node learns the users */
    put_say(0, "SET a 1\r\nGET a\r\n");
    put_say(1, "INCR a\r\nWATCH a\r\nMULTI\r\nGET a\r\nEXEC\r\n");
    put_event(0, 1);
    put_u8(1); /* uncertain */
    put_event(0, 1);
    put_u8(0);
    put_event(0, 3);
    put_u8(0x41); /* another view, which is closed */
    put_event(0, 1);
    put_u8(3);
    put_event(0, 3);
    put_u8(0x49); /* open again */
    put_event(0, 2);
    save("session", "a_change_of_leader");
    put_u8(128);
    put_say(2, "SET a 1\r\nWAIT 2 0\r\n");
    put_event(2, 4); /* the client stops reading */
    put_event(2, 2);
    put_say(2, "GET a\r\nGET a\r\n");
    put_event(2, 8);
    put_u16(6000);
    put_event(2, 5); /* the client reads again */
    put_event(2, 7); /* the client sends no more */
    put_say(3, "SUBSCRIBE +switch-master\r\n");
    put_event(3, 6); /* the client disconnects */
    put_say(1, "SET b 1\r\n");
    put_event(1, 9); /* the node stops */
    save("session", "ends");
    put_u8(128);
    put_say(0, "INCR a\r\nBLPOP q 0\r\n");
    put_say(1, "WAIT 5 0\r\n");
    put_event(0, 2);
    put_say(2, "CLIENT KILL ID 1\r\nGET a\r\nMULTI\r\nROLE\r\nCLIENT KILL TYPE normal\r\nEXEC\r\nRPUSH q a\r\n");
    save("session", "kills");
    put_u8(128 + 64); /* WITH_PASSWORD */
    put_event(0, 3);
    put_u8(0x09); /* this node leads */
    put_say(0, "GET a\r\n");
    put_event(0, 2);
    put_event(0, 8);
    put_u16(60000);
    save("session", "a_leader_with_a_stranger");
    put_u8(128);
    put_say(0, "ACL SETUSER bob on >b ~a* &c +@all\r\n");
    put_event(0, 2);
    put_say(1, "AUTH bob b\r\n");
    put_say(2, "HELLO 3 AUTH bob b\r\nCLIENT TRACKING ON BCAST\r\nSUBSCRIBE c\r\n");
    put_event(0, 2);
    put_say(0, "ACL SETUSER bob resetkeys ~ab resetchannels\r\n");
    put_say(1, "SET ab 1\r\nSET ac 1\r\nACL LIST\r\n"); /* the writes are stale */
    put_event(0, 2);
    put_say(0, "WATCH a\r\nMULTI\r\nACL DELUSER bob\r\nACL SETUSER bob on\r\nACL USERS\r\nEXEC\r\n");
    save("session", "users");
}

static void copy_file(const char *path, const char *name)
{
    char bytes[64 * 1024];
    FILE *file = fopen(path, "rb");

    if (file == NULL) {
        perror(path);
        exit(EXIT_FAILURE);
    }
    put(bytes, fread(bytes, 1, sizeof bytes, file));
    fclose(file);
    save("config", name);
}

static void make_configs(void)
{
    copy_file("conf/all-settings.json", "all_settings.json");
    copy_file("conf/node1.json", "node1.json");
    put_text(
        "{\"id\":1,\"data_dir\":\"/d\",\"cluster\":{\"name\":\"c\",\"members\":[{\"id\":1,\"peer\":\"[::1]:7101\"}]}}");
    save("config", "one_member.json");
    put_text("{\"id\":1,\"data_dir\":\"d\",\"cluster\":{\"name\":\"c\",\"birth\":\"all\",\"members\":[{\"id\":1,"
             "\"peer\":\"h:1\"}]},\"election_timeout_ms\":{\"min\":150,\"max\":151},\"heartbeat_ms\":75,"
             "\"segment_bytes\":65536,\"log_cache_bytes\":65536,\"max_entry_bytes\":57272,\"max_request_bytes\":56256,"
             "\"client_timeout_ms\":1,\"client_stall_ms\":3600000,\"max_clients\":1,\"max_memory_bytes\":1048576}");
    save("config", "settings_at_their_limits.json");
    put_text("{\"id\":1,\"data_dir\":\"d\",\"cluster\":{\"name\":\"c\",\"secret\":{\"file\":\"s\"},\"members\":[{"
             "\"id\":1,\"peer\":\"h:1\",\"client\":\"h:2\"}]},\"requirepass\":\"p\",\"tls\":{\"cert_file\":\"{id}\","
             "\"key_file\":\"../k\",\"ca_file\":\"/a\",\"client_certificates\":true,\"optional\":false}}");
    save("config", "tls_and_passwords.json");
    put_text("{\"id\":1,\"id\":2}");
    save("config", "a_key_twice.json");
    put_text("{\"a\":[1.5e9,-0,\"\\ud83d\\ude00\",null,true]}");
    save("config", "each_kind_of_value.json");
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        fprintf(stderr, "usage: seeds FOLDER\n");
        return 2;
    }
    folder = argv[1];
    make_entries();
    make_requests();
    make_hellos();
    make_proofs();
    make_tls();
    make_peers();
    make_ballots();
    make_identities();
    make_logs();
    make_aligned_logs();
    make_snapshots();
    make_stores();
    make_types();
    make_every_operation();
    make_waiters();
    make_stamps();
    make_users();
    make_sessions();
    make_logins();
    make_events();
    make_configs();
    memory_disk_clear();
    buffer_fini(&out);
    return 0;
}
