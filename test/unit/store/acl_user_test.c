/* Rules are drawn, and given to acl_user.c and to a real Redis. Both must accept the same, and then allow the same. */
#include "store/users/acl_user.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "redis/commands/acl_check.h"
#include "store/call.h"
#include "unit/lib/beside_redis.h"

#define WORDS_MAX      16
#define HASH_OF_A      "ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb"
#define COUNT_OF(List) (sizeof(List) / sizeof *(List))

TestSuite(acl_user, .timeout = 60);

static size_t split(const char *line, struct text words[WORDS_MAX])
{
    size_t count = 0;
    for (struct text rest = text_from(line); rest.size > 0;)
        words[count++] = text_take_until(&rest, ' ');
    return count;
}

static const char *described(const struct acl_user *user)
{
    static char text[2000];
    struct mailraft_buffer out = {.bytes = NULL};
    acl_user_describe(user, true, &out);
    snprintf(text, sizeof text, "%.*s", (int)out.size, (const char *)out.bytes);
    buffer_fini(&out);
    return text;
}

static enum acl_reason reason_for(const struct acl_user *user, const char *request)
{
    struct text words[WORDS_MAX];
    struct mailraft_buffer error = {.bytes = NULL};
    size_t count = split(request, words);
    const struct command *command = command_of(words, count, &error);
    cr_assert_not_null(command, "%s", request);
    return acl_check(user, 0, command, words, count).reason;
}

/* Returns the user after an ACL SETUSER, as a node checks it and the store applies it. NULL: the error is put. */
static struct acl_user *changed(const char *line, const struct text *rules, size_t count, struct mailraft_buffer *error)
{
    struct mailraft_buffer new_line = {.bytes = NULL};
    bool is_valid = acl_rules_check(text_from(line), rules, count, acl_resolve, error) &&
                    acl_line_change(text_from("bob"), text_from(line), rules, count, FEATURE_HIGHEST, &new_line, error);
    struct acl_user *user = is_valid ? acl_user_load((struct text){new_line.bytes, new_line.size}) : NULL;
    buffer_fini(&new_line);
    return user;
}

Test(acl_user, a_line_of_valkey_is_taken_with_its_databases)
{
    struct acl_user *user = acl_user_read(text_from("bob on sanitize-payload ~a alldbs -@all (~b alldbs +get)"));
    cr_assert_not_null(user);
    cr_assert_str_eq(described(user), "bob on ~a resetchannels -@all (~b resetchannels -@all +get)");
    acl_user_free(user);
    user = acl_user_read(text_from("bob db=2,1 (~b resetdbs +get)"));
    cr_assert_not_null(user);
    cr_assert_str_eq(described(user), "bob off resetchannels db=1,2 -@all (~b resetchannels resetdbs -@all +get)");
    acl_user_free(user);
    cr_assert_null(acl_user_read(text_from("bob db=16")));
}

Test(acl_user, the_text_has_only_hashes_and_the_rules_that_still_count)
{
    struct text rules[2 * WORDS_MAX];
    size_t count =
        split("on >a >b <b ~x %R~y %W~y %R~z &c +GET +config|get +@read -config -get ( +set %W~w ) (&*)", rules);
    struct acl_user *user = changed("", rules, count, &(struct mailraft_buffer){.bytes = NULL});
    cr_assert_str_eq(described(user), "bob on #" HASH_OF_A " ~x ~y %R~z resetchannels &c -@all +@read -config -get "
                                      "(%W~w resetchannels -@all +set) (&* -@all)");
    cr_assert(acl_user_has_password(user, text_from("a")) && !acl_user_has_password(user, text_from("b")));
    acl_user_free(user);
}

Test(acl_user, a_stored_rule_about_a_newer_command_is_kept)
{
    struct acl_user *user = acl_user_load(text_from("bob +@all -future +@future"));
    cr_assert_str_eq(described(user), "bob off resetchannels +@all -future +@future");
    cr_assert_eq(reason_for(user, "PING"), ACL_ALLOWED);
    acl_user_free(user);
}

Test(acl_user, no_rule_can_add_others_to_the_text)
{
    static const char *const RULES[] = {"~a\n+@all", "&a +@all", "(~a) +@all)", "+select|0 +@all", "(~a\t)"};
    for (size_t i = 0; i < COUNT_OF(RULES); i++) {
        struct mailraft_buffer error = {.bytes = NULL};
        cr_assert_null(changed("", (struct text[]){text_from(RULES[i])}, 1, &error), "%s", RULES[i]);
        buffer_fini(&error);
    }
}

Test(acl_user, no_option_hides_a_key)
{
    static const char *const REQUESTS[] = {"XREADGROUP COUNT 1 GROUP STREAMS a STREAMS secret >",
                                           "XREADGROUP GROUP g c GROUP STREAMS a STREAMS secret >",
                                           "GEORADIUS a 0 0 1 m STORE a STORE secret",
                                           "GEORADIUS a 0 0 1 m STORE STOREDIST STOREDIST secret",
                                           "SORT a STORE a STORE secret",
                                           "SORT a BY secret*",
                                           "SORT_RO a GET secret*",
                                           "ZUNIONSTORE a 1 secret",
                                           "ZUNIONSTORE secret 0 a"};
    struct acl_user *user = acl_user_load(text_from("bob +@all ~a ~STREAMS ~STOREDIST"));
    for (size_t i = 0; i < COUNT_OF(REQUESTS); i++)
        cr_assert_eq(reason_for(user, REQUESTS[i]), ACL_DENIED_KEY, "%s", REQUESTS[i]);
    cr_assert_eq(reason_for(user, "SORT a BY nosort GET #"), ACL_ALLOWED);
    acl_user_free(user);
}

/* clang-format off */
static const char *const RULES[] = {
    "on", "off", "nopass", "resetpass", ">a", "<a", ("#" HASH_OF_A), ("!" HASH_OF_A), "#12", "reset", "what",
    "~a*", "~b",
    "%R~a*", "%W~a*", "%W~b", "%RW~c", "%X~a", "%R~*", "~*", "allkeys", "resetkeys", "&a*", "&b", "&*", "resetchannels",
    "+@all", "+@all", "-@all", "allcommands", "nocommands", "+@read", "+@write", "-@read", "-@dangerous", "+@pubsub",
    "-@admin", "+@fast", "-@string", "+@none", "+get", "-GET", "+set", "-set", "+config", "-config", "+config|get",
    "-config|set", "+config|none", "+select|1", "-select|1", "+client|id|x", "+none", "(+get ~b)", "(+@all &b %W~a)",
    "( +set ~c )", "(on)", "(+get", "clearselectors"};
static const char *const REQUESTS[] = {
    "GET a", "GET b", "SET a 1", "SET b 1 GET", "SET c 1", "MGET a b", "COPY a b", "RENAME a b", "TYPE b", "DEL a c",
    "LPUSH a 1", "LPOP a", "LMOVE a b LEFT LEFT", "BITFIELD a GET u8 0", "ZUNIONSTORE b 1 a", "EVAL x 1 a",
    "XREAD STREAMS a b 0 0", "WATCH c", "CONFIG GET x", "CONFIG SET x y", "SELECT 1", "SELECT 2", "FLUSHALL", "PING",
    "PUBLISH ab x", "SPUBLISH b x", "SUBSCRIBE a b", "PSUBSCRIBE a*", "PSUBSCRIBE ab*", "UNSUBSCRIBE c", "AUTH x"};
/* clang-format on */

static const char *ask(const struct real_redis *redis, const char *command, const char *rest)
{
    static char answer[500];
    char line[200];
    snprintf(line, sizeof line, "%s %s\r\n", command, rest);
    char *whole = redis_answers(redis, line);
    snprintf(answer, sizeof answer, "%s", whole);
    free(whole);
    return answer;
}

/* Goes through the user's text, as a change does in the server. */
static struct acl_user *change_both(const struct real_redis *redis, struct acl_user *user, const char *rule)
{
    struct text words[WORDS_MAX];
    struct mailraft_buffer error = {.bytes = NULL};
    struct acl_user *result = changed(described(user), words, split(rule, words), &error);
    bool is_valid = result != NULL;
    mailraft_buffer_put(&error, "", 1);
    cr_assert_str_eq(is_valid ? "+OK\r\n" : (const char *)error.bytes, ask(redis, "ACL SETUSER bob", rule), "%s", rule);
    buffer_fini(&error);
    acl_user_free(is_valid ? user : result);
    return is_valid ? result : user;
}

Test(acl_user, drawn_rules_are_accepted_and_allow_what_they_do_in_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    struct acl_user *user = acl_user_new(text_from("bob"));
    uint64_t random = 1;
    real_redis_start(&redis);
    ask(&redis, "ACL SETUSER", "bob");
    for (int round = 0; round < 600; round++) {
        user = change_both(&redis, user, RULES[store_next_random(&random) % COUNT_OF(RULES)]);
        for (int i = 0; i < 4; i++) {
            const char *request = REQUESTS[store_next_random(&random) % COUNT_OF(REQUESTS)];
            bool is_allowed = ask(&redis, "ACL DRYRUN bob", request)[0] == '+';
            cr_assert_eq(reason_for(user, request) == ACL_ALLOWED, is_allowed, "%s: %s", described(user), request);
        }
    }
    acl_user_free(user);
    real_redis_stop(&redis);
}
