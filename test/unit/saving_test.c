/* BGSAVE, SAVE and LASTSAVE. */
#include "unit/desk.h"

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

Test(saving, bgsave_begins_a_snapshot_and_lastsave_tells_when_the_newest_was_begun)
{
    client_says(client, "BGSAVE\r\n");
    cr_assert_str_eq(desk_asked(), "STATUS");
    tell(false, 0, false);
    cr_assert_str_eq(client_hears(client), "+Background saving started\r\n");
    cr_assert_str_eq(desk_asked(), "SAVE");
    client_says(client, "LASTSAVE\r\n");
    status.snapshot.saved_us = 1800000000999999;
    tell(false, 1, false);
    cr_assert_str_eq(client_hears(client), ":1800000000\r\n");
    client_says(client, "BGSAVE SCHEDULE\r\n");
    tell(true, 1, false);
    cr_assert_str_eq(client_hears(client), "-ERR Background save already in progress\r\n");
    client_says(client, "BGSAVE NOW\r\n");
    cr_assert_str_eq(client_hears(client), "-ERR syntax error\r\n");
}

Test(saving, save_waits_until_the_snapshot_is_durable_or_given_up)
{
    for (int i = 0; i < 2; i++) {
        client_says(client, "SAVE\r\n");
        tell(false, 7, false);
        tell(true, 7, false);
        desk_pass(LOOK_US);
        tell(true, 7, false);
        cr_assert_str_eq(client_hears(client), "");
        desk_pass(LOOK_US);
        tell(false, 8, i == 1);
        cr_assert_str_eq(client_hears(client),
                         i == 0 ? "+OK\r\n" : "-ERR the snapshot failed, and this node's log says why\r\n");
    }
}

Test(saving, save_is_not_allowed_in_a_transaction)
{
    client_says(client, "MULTI\r\nSAVE\r\nEXEC\r\n");
    cr_assert_str_eq(client_hears(client), "+OK\r\n-ERR Command not allowed inside a transaction\r\n"
                                           "-EXECABORT Transaction discarded because of previous errors.\r\n");
}
