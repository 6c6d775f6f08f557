#include "mail/hello.h"

#include <string.h>

#include "check.h"
#include "mailraftd/words.h"

static struct mailraft_error err;
static struct speaker self;
static struct hello hello; /* from member 2 to this node, which is member 1 */
static uint32_t version;

static void make_hello(void)
{
    struct mailbox_settings settings = {
        .cluster_name = "home",
        .id = 1,
        .members = {.count = 3, .list = {{.id = 1}, {.id = 2}, {.id = 3}}},
        .data_id = {"0123456789abcde"},
        .rejoin_empty = true,
        .memory_bytes_max = 4711,
        .format_allowed = 6,
    };
    speaker_init(&self, &settings);
    settings.id = 2;
    struct speaker other;
    speaker_init(&other, &settings);
    hello_make(&hello, &other, 1, CHANNEL_URGENT, 4);
    speaker_fini(&other);
}

static void assert_refused(const char *reason)
{
    cr_assert_not(hello_check(&hello, &self, &version, &err));
    cr_assert(error_is(&err, &PROTOCOL_ERROR));
    cr_assert_str_eq(err.message, reason);
}

static void clear(void)
{
    speaker_fini(&self);
}

TestSuite(hello, .init = make_hello, .fini = clear);

Test(hello, a_hello_says_who_speaks_to_whom)
{
    cr_assert_eq(hello.version_lowest, (uint32_t)VERSION_LOWEST);
    cr_assert_eq(hello.version_highest, (uint32_t)VERSION_HIGHEST);
    cr_assert_str_eq(hello.cluster_name, "home");
    cr_assert_eq(hello.sender, 2);
    cr_assert_eq(hello.receiver, 1);
    cr_assert_eq(hello.channel, (uint32_t)CHANNEL_URGENT);
    cr_assert_eq(hello.connection, (uint64_t)4);
    cr_assert_arr_eq(hello.data_id.bytes, "0123456789abcde", DATA_ID_SIZE);
    cr_assert_eq(hello.members_checksum, self.members_checksum);
    cr_assert(hello.rejoin_empty);
}

Test(hello, a_hello_contains_the_uuid_of_the_cluster_once_it_is_known)
{
    const struct cluster_uuid uuid = {"fedcba987654321"};
    struct mailbox_settings settings = {.id = 1, .members = {.count = 1, .list = {{.id = 1}}}, .cluster_uuid = uuid};
    struct hello said;
    hello_make(&said, &self, 2, CHANNEL_URGENT, 1);
    cr_assert_arr_eq(said.cluster_uuid.bytes, (uint8_t[CLUSTER_UUID_SIZE]){0}, CLUSTER_UUID_SIZE);
    speaker_set_uuid(&self, &uuid);
    hello_make(&said, &self, 2, CHANNEL_URGENT, 1);
    cr_assert_arr_eq(said.cluster_uuid.bytes, uuid.bytes, CLUSTER_UUID_SIZE);
    struct speaker born;
    speaker_init(&born, &settings); /* a node that knows the uuid from its start */
    hello_make(&said, &born, 2, CHANNEL_URGENT, 1);
    cr_assert_arr_eq(said.cluster_uuid.bytes, uuid.bytes, CLUSTER_UUID_SIZE);
    cr_assert_not(said.rejoin_empty);
    speaker_fini(&born);
}

Test(hello, the_server_gets_what_it_must_know_of_the_sender)
{
    hello.cluster_uuid.bytes[3] = 7;
    struct introduction introduction = hello_introduction(&hello);
    cr_assert_arr_eq(introduction.data_id.bytes, hello.data_id.bytes, DATA_ID_SIZE);
    cr_assert_arr_eq(introduction.cluster_uuid.bytes, hello.cluster_uuid.bytes, CLUSTER_UUID_SIZE);
    cr_assert(introduction.rejoin_empty);
    cr_assert_eq(introduction.memory_bytes_max, 4711);
}

Test(hello, each_process_has_another_incarnation)
{
    struct mailbox_settings settings = {.id = 1, .members = {.count = 1, .list = {{.id = 1}}}};
    struct speaker again;
    speaker_init(&again, &settings);
    cr_assert_neq(again.incarnation, (uint64_t)0);
    cr_assert_neq(again.incarnation, self.incarnation);
    speaker_fini(&again);
}

Test(hello, the_hello_of_a_member_is_accepted)
{
    cr_assert(hello_check(&hello, &self, &version, &err), "%s", err.message);
    cr_assert_eq(version, 7u);
}

Test(hello, the_highest_version_that_both_know_is_used)
{
    hello.version_highest = VERSION_HIGHEST + 5;
    cr_assert(hello_check(&hello, &self, &version, &err));
    cr_assert_eq(version, (uint32_t)VERSION_HIGHEST);
    cr_assert_eq(hello_introduction(&hello).version_highest, VERSION_HIGHEST + 5u);
}

#define AT_ONCE "; upgrade 1.3 and earlier to 1.4 first, or upgrade all nodes at once"

Test(hello, an_unknown_version_is_refused_whatever_else_the_hello_says)
{
    hello.channel = 99;
    hello.version_lowest = VERSION_HIGHEST + 1;
    hello.version_highest = VERSION_HIGHEST + 2;
    assert_refused("it speaks protocol versions 8 to 9, this node speaks 6 to 7");
    hello.version_lowest = hello.version_highest = VERSION_LOWEST - 1;
    assert_refused("it speaks protocol versions 5 to 5, this node speaks 6 to 7" AT_ONCE);
    hello.version_lowest = 1;
    assert_refused("it speaks protocol versions 1 to 5, this node speaks 6 to 7" AT_ONCE);
}

Test(hello, another_cluster_is_refused)
{
    strcpy(hello.cluster_name, "away");
    assert_refused("it belongs to cluster \"away\", this node to \"home\"");
}

Test(hello, another_cluster_with_the_same_name_is_refused_once_both_uuids_are_known)
{
    hello.cluster_uuid.bytes[0] = 1;
    cr_assert(hello_check(&hello, &self, &version, &err)); /* this node does not know its uuid yet */
    self.cluster_uuid.bytes[0] = 2;
    assert_refused("it belongs to another cluster with the name \"home\": the uuids differ; after --restore or "
                   "--force-new-cluster, old members need an empty data_dir and a request to add a member");
    wording_set(&MAILRAFTD_WORDING);
    assert_refused("it belongs to another cluster with the name \"home\": the uuids differ; after --restore or "
                   "--force-new-cluster, old members need an empty data_dir and RAFT ADD");
    hello.cluster_uuid.bytes[0] = 2;
    cr_assert(hello_check(&hello, &self, &version, &err));
    hello.cluster_uuid.bytes[0] = 0;
    cr_assert(hello_check(&hello, &self, &version, &err)); /* the sender does not know its uuid yet */
}

Test(hello, that_means_somebody_else_is_refused)
{
    hello.receiver = 3;
    assert_refused("it wants to reach member 3, but this is member 1");
}

Test(hello, a_sender_with_our_own_id_is_refused)
{
    hello.sender = 1;
    assert_refused("it claims to be member 1, but that is this node");
}

Test(hello, a_sender_need_not_be_a_member_but_needs_a_valid_id)
{
    hello.sender = 4;
    cr_assert(hello_check(&hello, &self, &version, &err));
    hello.sender = 0;
    assert_refused("it claims to be 0, which is not a valid id");
}

Test(hello, of_who_lists_other_members_is_refused)
{
    hello.members_checksum++;
    assert_refused("the config of member 2 lists other members");
    hello.cluster_uuid.bytes[0] = 1;
    cr_assert(hello_check(&hello, &self, &version, &err), "only before the birth");
}

Test(hello, an_unknown_channel_is_refused)
{
    hello.channel = CHANNEL_BULK;
    cr_assert(hello_check(&hello, &self, &version, &err));
    hello.channel = CHANNEL_COUNT;
    assert_refused("member 2 asks for the unknown channel 3");
}

Test(hello, a_hello_without_incarnation_or_connection_number_is_refused)
{
    hello.connection = 0;
    assert_refused("the hello of member 2 has no incarnation or no connection number");
    hello.connection = 4;
    hello.incarnation = 0;
    assert_refused("the hello of member 2 has no incarnation or no connection number");
}

Test(hello, an_answer_must_come_from_the_called_member_and_repeat_the_connection)
{
    struct hello ours;
    hello_make(&ours, &self, 2, CHANNEL_URGENT, 4);
    cr_assert(hello_check_answer(&hello, &ours, &err));
    hello.connection = 5;
    cr_assert_not(hello_check_answer(&hello, &ours, &err));
    cr_assert_str_eq(err.message, "member 2 answered for another connection");
    hello.connection = 4;
    hello.channel = CHANNEL_BULK;
    cr_assert_not(hello_check_answer(&hello, &ours, &err));
    ours.receiver = 3;
    cr_assert_not(hello_check_answer(&hello, &ours, &err));
    cr_assert_str_eq(err.message, "it is member 2, not 3");
}

/* ---- Feature levels ---- */

Test(hello, a_program_that_does_not_know_the_level_in_force_is_refused_by_both_sides)
{
    self.feature_highest = 3;
    speaker_set_feature_level(&self, 2);
    hello.feature_highest = 2;
    hello.feature_level = 3;
    cr_assert(hello_check(&hello, &self, &version, &err));
    hello.feature_highest = 1;
    hello.feature_level = 0;
    assert_refused("member 2 runs an older version, which knows feature level 1; the cluster uses level 2");
    hello.feature_highest = hello.feature_level = 4;
    assert_refused(
        "the cluster uses feature level 4, and this version knows level 3; install a newer version of mailraft");
}
