/* BGSAVE, SAVE, LASTSAVE, RAFT BACKUP and RAFT FETCH. */
#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "redis/operating/saving.h"
#include "redis/users/accounts.h"
#include "store/users/user_bulletin.h"
#include "unit/lib/desk.h"

#define LOOK_US 20000 /* SAVE looks at least this often whether the snapshot is complete */

static struct client *client;
static struct status status;

static void begin(void)
{
    desk_open();
    client = client_open();
    status = (struct status){.view = 1, .open = true, .role = "FOLLOWER", .leader_id = 2};
}

TestSuite(saving, .init = begin, .fini = desk_close);

static void tell(bool saving, uint64_t ended, bool failed)
{
    status.snapshot.saving = saving;
    status.snapshot.ended = ended;
    status.snapshot.failed = failed;
    desk_tells(&status);
}

/* Lets the leader answer a question with its read index. */
static void name_index(size_t question, raft_index index)
{
    uint8_t watched[8];
    bytes_put_u64(watched, index << 1 | 1);
    desk_asked();
    desk_reply_bytes(question, OUTCOME_READ, 0, watched, sizeof watched);
}

/* Lets a snapshot with this last entry begin and end. Returns the client's answer. */
static const char *write_snapshot(raft_index index)
{
    tell(false, status.snapshot.ended, false);
    status.snapshot.index = index;
    tell(false, status.snapshot.ended + 1, false);
    return client_hears(client);
}

Test(saving, bgsave_begins_a_snapshot_and_lastsave_tells_when_the_newest_was_begun)
{
    client_says(client, "BGSAVE\r\n");
    name_index(0, 41);
    cr_assert_str_eq(desk_asked(), "STATUS");
    tell(false, 0, false);
    cr_assert_str_eq(client_hears(client), "+Background saving started\r\n");
    cr_assert_str_eq(desk_asked(), "SAVE 41");
    client_says(client, "LASTSAVE\r\n");
    desk_sessions()->started_wall_us = 1700000000000000;
    status.snapshot.saved_us = 1800000000999999;
    tell(false, 1, false);
    cr_assert_str_eq(client_hears(client), ":1800000000\r\n");
    client_says(client, "BGSAVE SCHEDULE\r\n");
    name_index(1, 41);
    tell(true, 1, false);
    cr_assert_str_eq(client_hears(client), "-ERR Background save already in progress\r\n");
    client_says(client, "BGSAVE NOW\r\n");
    cr_assert_str_eq(client_hears(client), "-ERR syntax error\r\n");
}

Test(saving, save_waits_until_the_snapshot_is_durable_or_given_up)
{
    for (int i = 0; i < 2; i++) {
        client_says(client, "SAVE\r\n");
        name_index((size_t)i, 41);
        tell(false, 7, false);
        tell(true, 7, false);
        desk_pass(LOOK_US);
        tell(true, 7, false);
        cr_assert_str_eq(client_hears(client), "");
        desk_pass(LOOK_US);
        status.snapshot.index = 41;
        tell(false, 8, i == 1);
        cr_assert_str_eq(client_hears(client),
                         i == 0 ? "+OK\r\n" : "-ERR the snapshot failed, and this node's log says why\r\n");
    }
}

Test(saving, a_snapshot_without_the_read_index_is_no_success)
{
    desk_serve_tools();
    static const char OLD[] = "-CLUSTERDOWN this node could not catch up with the leader, so its snapshot is old\r\n";
    client_says(client, "SAVE\r\n");
    name_index(0, 41);
    cr_assert_str_eq(write_snapshot(40), OLD);
    client_says(client, "RAFT BACKUP\r\n");
    name_index(1, 41);
    cr_assert_str_eq(write_snapshot(42), ":41\r\n");
    client_says(client, "RAFT BACKUP\r\n");
    name_index(2, 50);
    status.open = false;
    cr_assert_str_eq(write_snapshot(49), OLD);
}

Test(saving, save_on_a_member_waits_for_a_leader)
{
    status.open = false;
    desk_tells(&status);
    client_says(client, "SAVE\r\n");
    cr_assert_str_eq(write_snapshot(3), "");
    cr_assert_null(strstr(desk_asked(), "SAVE"));
}

Test(saving, without_a_leader_a_lone_node_saves_what_is_there_and_raft_backup_fails)
{
    desk_sessions()->settings.start = START_WITH_DATA;
    status.open = false;
    desk_tells(&status);
    client_says(client, "SAVE\r\n");
    cr_assert_str_eq(write_snapshot(3), "+OK\r\n");
    client_says(client, "RAFT BACKUP\r\n");
    desk_pass(DESK_TIMEOUT_US + 1);
    cr_assert_str_eq(client_hears(client), "-CLUSTERDOWN no answer from a leader within 3600000 ms; not executed\r\n");
}

Test(saving, bgsave_works_in_a_transaction)
{
    client_says(client, "MULTI\r\nBGSAVE\r\nEXEC\r\n");
    cr_assert_str_eq(desk_asked(), "[LITERAL +OK]");
    desk_reply(0, OUTCOME_APPLIED, 40, "*1\r\n+OK\r\n");
    name_index(1, 41);
    tell(false, 0, false);
    cr_assert_str_eq(desk_asked(), "STATUS; SAVE 41");
    cr_assert_str_eq(client_hears(client), "+OK\r\n+QUEUED\r\n*1\r\n+Background saving started\r\n");
}

Test(saving, raft_fetch_waits_until_the_client_has_read_the_last_part)
{
    client_reads_nothing(client);
    client_says(client, "RAFT FETCH 7 0\r\nRAFT FETCH 7 4\r\n");
    cr_assert_str_eq(desk_asked(), "FETCH 0");
    struct letter part = {.number = client_session(client)->blocking->arrival,
                          .fetch.bytes = {(uint8_t *)"SNAP", 4, 4}};
    saving_take_part(desk_sessions(), &part);
    desk_pass(LOOK_US);
    desk_pass(LOOK_US);
    cr_assert_str_eq(desk_asked(), "");
    client_reads_on(client);
    desk_pass(LOOK_US);
    cr_assert_str_eq(client_hears(client), "$4\r\nSNAP\r\n");
    cr_assert_str_eq(desk_asked(), "FETCH 4");
}

Test(saving, the_keeper_learns_that_a_client_has_left_between_two_parts)
{
    client_says(client, "RAFT FETCH 7 0\r\n");
    cr_assert_str_eq(desk_asked(), "FETCH 0");
    struct letter part = {.number = client_session(client)->blocking->arrival,
                          .fetch.bytes = {(uint8_t *)"SNAP", 4, 4}};
    saving_take_part(desk_sessions(), &part);
    client_close(client);
    desk_pass(LOOK_US);
    cr_assert_str_eq(desk_asked(), "END OF FETCH");
}

Test(saving, the_keeper_learns_that_a_client_has_left_during_sync)
{
    client_says(client, "REPLCONF capa eof rdb-only 1\r\nSYNC\r\n");
    name_index(0, 41);
    write_snapshot(41);
    cr_assert_not_null(strstr(desk_asked(), "FETCH 0"));
    client_close(client);
    desk_pass(LOOK_US);
    cr_assert_str_eq(desk_asked(), "END OF FETCH");
}

static void change_user(const char *line)
{
    struct mailraft_buffer news = {.bytes = NULL};
    uint64_t base = desk_sessions()->accounts->version;
    bulletin_put_head((struct bulletin){.kind = BULLETIN_SOME, .version = base + 1, .base = base}, &news);
    bulletin_put_record((struct user_record){GENERATION_FIRST, base + 1, text_from(line)}, &news);
    accounts_take_own(desk_sessions(), text_from_buffer(&news));
    buffer_fini(&news);
}

/* Lets the keeper bring a part. Returns what the client gets. */
static const char *bring_part(void)
{
    struct letter part = {.number = client_session(client)->blocking->arrival,
                          .fetch.bytes = {(uint8_t *)"PART", 4, 4}};
    saving_take_part(desk_sessions(), &part);
    return client_hears(client);
}

static void begin_sync(void)
{
    client_says(client, "REPLCONF capa eof rdb-only 1\r\nSYNC\r\n");
    name_index(0, 41);
    write_snapshot(41);
    cr_assert_not_null(strstr(bring_part(), "PART"));
}

Test(saving, sync_ends_with_its_right_and_no_sooner)
{
    begin_sync();
    change_user("default on nopass +sync");
    cr_assert_str_eq(bring_part(), "PART");
    change_user("default on nopass +@all -sync");
    cr_assert_str_eq(bring_part(), "");
    cr_assert(client_is_closing(client));
}

Test(saving, client_kill_ends_the_sync_of_a_client_that_does_not_read)
{
    begin_sync();
    client_reads_nothing(client);
    bring_part();
    client_says(client_open(), "CLIENT KILL USER default\r\n");
    desk_pass(LOOK_US);
    cr_assert(client_is_closing(client));
}

Test(saving, raft_fetch_gives_no_part_after_its_right_has_ended)
{
    client_says(client, "RAFT FETCH 7 0\r\n");
    change_user("default on nopass +@all -@admin");
    cr_assert_str_eq(bring_part(), "-NOPERM User default has no permissions to run the 'raft|fetch' command\r\n");
}

Test(saving, a_transfer_ends_with_the_right_of_the_user_who_began_it)
{
    change_user("bob on nopass +@all");
    client_says(client, "RAFT FETCH 7 0\r\n");
    bring_part();
    change_user("default on nopass");
    client_says(client, "AUTH bob any\r\nRAFT FETCH 7 4\r\n");
    cr_assert_not_null(strstr(client_hears(client), "+OK\r\n-NOPERM User default "));
    client_says(client, "RAFT FETCH 8 0\r\n");
    cr_assert_str_eq(bring_part(), "$4\r\nPART\r\n");
}

static struct connection_load load_of_slow_client(const struct connection *connection)
{
    (void)connection;
    return (struct connection_load){.room = 30000000, .output_bytes = 2000000};
}

Test(saving, sync_reads_little_ahead_even_if_the_connection_has_room)
{
    begin_sync();
    desk_pass(LOOK_US);
    cr_assert_not_null(strstr(desk_asked(), "FETCH 1"));
    desk_sessions()->connection.load = load_of_slow_client;
    bring_part();
    desk_pass(LOOK_US);
    cr_assert_str_eq(desk_asked(), "");
}

Test(saving, save_is_not_allowed_in_a_transaction)
{
    client_says(client, "MULTI\r\nSAVE\r\nEXEC\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n-ERR Command not allowed inside a transaction\r\n"
                                           "-EXECABORT Transaction discarded because of previous errors.\r\n");
}
