/* Tests of redis/commands/command_commands.c, and of the table in redis/commands/command_table.c. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "unit/lib/beside_redis.h"

TestSuite(command_commands, .init = desk_open, .fini = desk_close, .timeout = 60);

static void check(const char *lines, const char *answer)
{
    cr_assert_str_eq(desk_answers(lines), answer, "%s", lines);
}

Test(command_commands, each_command_is_carried_out_by_the_store_or_by_the_session_or_is_a_container)
{
    for (const struct command *each = COMMANDS; each->name; each++) {
        cr_assert((each->op != 0) + (each->run != NULL) <= 1, "%s", each->name);
        cr_assert(each->op != 0 || each->run || each->arity == -2, "%s", each->name);
        cr_assert(each->op != 0 || each->run || each->subcommands, "%s", each->name);
        for (const struct command *sub = each->subcommands; sub && sub->name; sub++)
            cr_assert((sub->op != 0) + (sub->run != NULL) == 1, "%s %s", each->name, sub->name);
    }
}

static const bool IS_INNER[STORE_OP_LAST + 1] = {
#define OP(...)
#define INNER_OP(number, ...) [number] = true,
#define CONTAINER(...)
#include "store/operations.def"
};

Test(command_commands, each_operation_of_the_store_has_a_command_unless_it_is_an_inner_one)
{
    for (int op = 1; op <= STORE_OP_LAST; op++) {
        bool found = false;
        for (const struct command *each = COMMANDS; each->name; each++) {
            found |= each->op == (enum store_op)op;
            for (const struct command *sub = each->subcommands; sub && sub->name; sub++)
                found |= sub->op == (enum store_op)op;
        }
        cr_assert_eq(found, !IS_INNER[op], "%d", op);
    }
}

/* ---- INFO ---- */

Test(command_commands, command_info_reports_a_command)
{
    check(
        "COMMAND INFO get\r\n",
        "*1\r\n*10\r\n$3\r\nget\r\n:2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n:1\r\n:1\r\n*3\r\n+@read\r\n+@string\r\n"
        "+@fast\r\n*0\r\n*1\r\n*6\r\n$5\r\nflags\r\n*2\r\n+RO\r\n+access\r\n$12\r\nbegin_search\r\n*4\r\n$4\r\ntype\r\n"
        "$5\r\nindex\r\n$4\r\nspec\r\n*2\r\n$5\r\nindex\r\n:1\r\n$9\r\nfind_keys\r\n*4\r\n$4\r\ntype\r\n$5\r\nrange\r\n"
        "$4\r\nspec\r\n*6\r\n$7\r\nlastkey\r\n:0\r\n$7\r\nkeystep\r\n:1\r\n$5\r\nlimit\r\n:0\r\n*0\r\n");
    check("COMMAND INFO nosuch client|id client|nosuch nosuch|id\r\n",
          "*4\r\n$-1\r\n*10\r\n$9\r\nclient|id\r\n:2\r\n*3\r\n+noscript\r\n+loading\r\n+stale\r\n:0\r\n:0\r\n:0\r\n"
          "*2\r\n+@slow\r\n+@connection\r\n*0\r\n*0\r\n*0\r\n$-1\r\n$-1\r\n");
}

Test(command_commands, command_reports_all_commands)
{
    char count[32];
    snprintf(count, sizeof count, ":%zu\r\n", COMMAND_COUNT);
    check("COMMAND COUNT\r\n", count);
    char *all = strdup(desk_answers("COMMAND\r\n"));
    cr_assert_eq(strncmp(all + 1, count + 1, strlen(count) - 1), 0);
    check("COMMAND INFO\r\n", all);
    free(all);
}

Test(command_commands, the_names_in_one_command_info_are_limited)
{
    static char line[32 + 1100 * 2];
    struct client *client = client_open();
    for (size_t count = 1024; count <= 1025; count++) {
        strcpy(line, "COMMAND INFO");
        for (size_t i = 0; i < count; i++)
            strcat(line, " x");
        client_says(client, strcat(line, "\r\n"));
        const char *answer = client_hears(client);
        cr_assert_eq(strncmp(answer, count == 1024 ? "*1024\r\n" : "-ERR too many", 7), 0, "%s", answer);
    }
}

/* Removes a key specification's notes, which only Redis has, from an answer in RESP3. */
static void drop_notes(char *answer)
{
    static const char MAP[] = "%4\r\n$5\r\nnotes\r\n$";
    for (char *at; (at = strstr(answer, MAP)) != NULL;) {
        char *end = strstr(strstr(at + strlen(MAP), "\r\n") + 2, "\r\n") + 2;
        at[1] = '3';
        memmove(at + 4, end, strlen(end) + 1);
    }
}

/* Cuts off the subcommands of a container, because Redis has more of them. */
static void drop_subcommands(char *answer)
{
    char *list = strstr(answer + strlen("*1\r\n*10\r\n"), "\r\n*");
    if (list)
        *list = '\0';
}

static char *facts_of(char *answer)
{
    cr_assert_eq(answer[0], '%'); /* the answer to HELLO */
    char *facts = strstr(answer, "modules\r\n*0\r\n") + strlen("modules\r\n*0\r\n");
    drop_notes(facts);
    drop_subcommands(facts);
    return facts;
}

/* src/corner-cases.md lists these commands. */
static bool has_other_facts(const struct command *command)
{
    return (command->op >= STORE_HEXPIRE && command->op <= STORE_HPEXPIREAT) || command->op == STORE_HTTL ||
           command->op == STORE_HPTTL || strncmp(command->name, "wait", 4) == 0;
}

static void check_facts(const struct real_redis *redis, struct client *client, const struct command *command)
{
    char lines[128];
    if (has_other_facts(command))
        return;
    snprintf(lines, sizeof lines, "HELLO 3\r\nCOMMAND INFO %s\r\n", command->name);
    client_says(client, lines);
    char *ours = strdup(client_hears(client)), *theirs = redis_answers(redis, lines);
    cr_assert_str_eq(facts_of(ours), facts_of(theirs), "%s", command->name);
    free(ours);
    free(theirs);
}

/* Returns whether Redis 7.4 has the command. RAFT is ours, SENTINEL belongs to another program, and
 * test/cluster/moving.py compares those of later versions. */
static bool is_of_redis(const struct command *command)
{
    static const char *const OTHERS[] = {"raft",    "sentinel", "hgetex", "hsetex",
                                         "hgetdel", "msetex",   "delex",  "delifeq"};
    for (size_t i = 0; i < sizeof OTHERS / sizeof *OTHERS; i++)
        if (strncmp(command->name, OTHERS[i], strlen(OTHERS[i])) == 0)
            return false;
    return command->op < STORE_INCREX;
}

Test(command_commands, every_fact_about_a_command_is_that_of_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    struct client *client = client_open();
    real_redis_start(&redis);
    for (const struct command *each = COMMANDS; each->name; each++) {
        if (is_of_redis(each))
            check_facts(&redis, client, each);
        for (const struct command *sub = each->subcommands; sub && sub->name; sub++)
            if (is_of_redis(sub))
                check_facts(&redis, client, sub);
    }
    real_redis_stop(&redis);
}

/* ---- DOCS ---- */

Test(command_commands, command_docs_explains_the_commands_that_it_knows)
{
    check("COMMAND DOCS nosuch GET client|nosuch\r\n",
          "*2\r\n$3\r\nget\r\n*10\r\n$7\r\nsummary\r\n$16\r\nReturns a string\r\n$5\r\nsince\r\n$5\r\n1.0.0\r\n"
          "$5\r\ngroup\r\n$6\r\nstring\r\n$10\r\ncomplexity\r\n$4\r\nO(1)\r\n"
          "$9\r\narguments\r\n*1\r\n*6\r\n$4\r\nname\r\n$3\r\nkey\r\n$4\r\ntype\r\n$3\r\nkey\r\n"
          "$12\r\ndisplay_text\r\n$3\r\nkey\r\n");
    cr_assert_not_null(
        strstr(desk_answers("HELLO 3\r\nCOMMAND DOCS client|id\r\n"), "\r\n%1\r\n$9\r\nclient|id\r\n%4\r\n"));
    cr_assert_not_null(strstr(desk_answers("COMMAND DOCS object\r\n"), "subcommands\r\n*10\r\n$15\r\nobject|encoding"));
}

Test(command_commands, command_docs_describes_choices_blocks_and_repeated_tokens)
{
    cr_assert_not_null(strstr(desk_answers("COMMAND DOCS flushdb\r\n"),
                              "$5\r\noneof\r\n$5\r\nflags\r\n*1\r\n+optional\r\n$9\r\narguments\r\n*2\r\n*8\r\n$4\r\n"
                              "name\r\n$5\r\nASYNC\r\n$4\r\ntype\r\n$10\r\npure-token\r\n"
                              "$12\r\ndisplay_text\r\n$5\r\nASYNC\r\n$5\r\ntoken\r\n$5\r\nASYNC"));
    cr_assert_not_null(strstr(desk_answers("COMMAND DOCS zadd\r\n"),
                              "$5\r\nblock\r\n$5\r\nflags\r\n*1\r\n+multiple\r\n$9\r\narguments\r\n*2\r\n*6\r\n$4\r\n"
                              "name\r\n$5\r\nscore\r\n$4\r\ntype\r\n$6\r\ndouble\r\n"));
    cr_assert_not_null(strstr(desk_answers("COMMAND DOCS sort\r\n"),
                              "$3\r\nGET\r\n$5\r\nflags\r\n*3\r\n+optional\r\n+multiple\r\n+multiple_token\r\n"));
}

static void check_docs_of_all(const char *docs, const struct command *commands)
{
    for (const struct command *each = commands; each && each->name; each++) {
        char head[80];
        snprintf(head, sizeof head, "\r\n%s\r\n%%", each->name);
        cr_assert_not_null(strstr(docs, head), "%s needs a row in redis/commands/command_docs.def", each->name);
        check_docs_of_all(docs, each->subcommands);
    }
}

Test(command_commands, command_docs_has_every_command_and_no_other)
{
    char count[32];
    snprintf(count, sizeof count, "modules\r\n*0\r\n%%%zu\r\n", COMMAND_COUNT);
    const char *docs = desk_answers("HELLO 3\r\nCOMMAND DOCS\r\n");
    check_docs_of_all(docs, COMMANDS);
    cr_assert_not_null(strstr(docs, count));
}

/* ---- LIST ---- */

Test(command_commands, command_list_can_be_filtered)
{
    check("COMMAND LIST FILTERBY PATTERN SE?nx\r\n", "*1\r\n$5\r\nsetnx\r\n");
    check("COMMAND LIST FILTERBY PATTERN client|set*\r\n", "*2\r\n$14\r\nclient|setinfo\r\n$14\r\nclient|setname\r\n");
    check("COMMAND LIST FILTERBY ACLCAT TRANSACTION\r\n",
          "*5\r\n$7\r\ndiscard\r\n$4\r\nexec\r\n$5\r\nmulti\r\n$7\r\nunwatch\r\n$5\r\nwatch\r\n");
    check("COMMAND LIST FILTERBY ACLCAT trans\r\n", "*0\r\n");
    check("COMMAND LIST FILTERBY MODULE x\r\n", "*0\r\n");
    check("COMMAND LIST FILTERBY FOO x\r\nCOMMAND LIST x\r\n", "-ERR syntax error\r\n-ERR syntax error\r\n");
    cr_assert_not_null(strstr(desk_answers("COMMAND LIST\r\n"), "\r\n$3\r\nget\r\n"));
}

/* ---- GETKEYS ---- */

Test(command_commands, keys_are_found_as_in_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    real_redis_start(&redis);
    assert_same_as_redis(&redis,
                         "COMMAND GETKEYS get a\r\nCOMMAND GETKEYS mset a 1 b 2\r\nCOMMAND GETKEYS mset a 1 b\r\n"
                         "COMMAND GETKEYS rename a b\r\nCOMMAND GETKEYS object encoding a\r\n"
                         "COMMAND GETKEYS watch a b c\r\nCOMMAND GETKEYS del a\r\n");
    assert_same_as_redis(&redis,
                         "COMMAND GETKEYS nosuch a\r\nCOMMAND GETKEYS ping a\r\nCOMMAND GETKEYS get a b\r\n"
                         "COMMAND GETKEYS get\r\nCOMMAND GETKEYS object encoding\r\nCOMMAND GETKEYS select 0\r\n");
    assert_same_as_redis(&redis,
                         "HELLO 3\r\nCOMMAND GETKEYSANDFLAGS rename a b\r\nCOMMAND GETKEYSANDFLAGS mset a 1 b 2\r\n"
                         "COMMAND INFO nosuch\r\nCOMMAND LIST FILTERBY PATTERN getse?\r\n"
                         "COMMAND LIST FILTERBY FOO x\r\nCOMMAND LIST FILTERBY MODULE x\r\n");
    real_redis_stop(&redis);
}

static void check_keys(const struct real_redis *redis, struct client *client, const char *name, const char *arguments)
{
    char lines[256];
    snprintf(lines, sizeof lines, "COMMAND GETKEYS %s %s\r\nCOMMAND GETKEYSANDFLAGS %s %s\r\n", name, arguments, name,
             arguments);
    for (char *bar; (bar = strchr(lines, '|')) != NULL;)
        *bar = ' ';
    char *theirs = redis_answers(redis, lines);
    client_says(client, lines);
    cr_assert_str_eq(client_hears(client), theirs, "%s", lines);
    free(theirs);
}

static void check_keys_of_all(const struct real_redis *redis, struct client *client, const struct command *commands)
{
    for (const struct command *each = commands; each && each->name; each++) {
        char arguments[] = "1 2 3 4 5 6 7 8 9 a b c";
        int count = each->arity < 0 ? 2 - each->arity : each->arity - 1 - (commands != COMMANDS);
        arguments[2 * count] = '\0';
        if (is_of_redis(each) && each->key_flags[0] != 0)
            check_keys(redis, client, each->name, each->op == STORE_BITFIELD ? "a get u8 0" : arguments);
        check_keys_of_all(redis, client, each->subcommands);
    }
}

Test(command_commands, the_keys_of_every_command_are_those_of_redis, NEEDS("Redis 7.4"))
{
    struct real_redis redis;
    struct client *client = client_open();
    real_redis_start(&redis);
    check_keys_of_all(&redis, client, COMMANDS);
    check_keys(&redis, client, "sort", "a store b limit 0 1 STORE c by store get store alpha");
    check_keys(&redis, client, "sort_ro", "a store b");
    check_keys(&redis, client, "georadius", "store 1 1 1 m storedist b store c store d");
    check_keys(&redis, client, "georadiusbymember", "a store 1 m store");
    check_keys(&redis, client, "xread", "count 1 streams a b 0 0");
    check_keys(&redis, client, "xread", "count 1 streams a");
    check_keys(&redis, client, "xreadgroup", "group streams c streams a b >");
    check_keys(&redis, client, "zunionstore", "a 0 b");
    check_keys(&redis, client, "zunionstore", "a 2 b");
    check_keys(&redis, client, "zunion", "x a");
    check_keys(&redis, client, "eval", "a 2 b");
    check_keys(&redis, client, "pfmerge", "a");
    check_keys(&redis, client, "set", "a b get");
    check_keys(&redis, client, "bitfield", "a get u8 0 incrby u8 0 1");
    check_keys(&redis, client, "xgroup", "nosuch a");
    real_redis_stop(&redis);
}

/* ---- HELP ---- */

Test(command_commands, raft_help_describes_each_subcommand)
{
    const char *help = desk_answers("RAFT HELP\r\n");
    for (const struct command *each = command_find(text_from("raft"))->subcommands; each->name != NULL; each++) {
        char start[32];
        snprintf(start, sizeof start, "\n+%s", subcommand_name(each));
        const char *line = strcasestr(help, start);
        cr_assert(line != NULL && text_begins(text_from(strchr(line + 1, '\n')), "\n+    "), "%s", each->name);
    }
}

Test(command_commands, help_lists_the_subcommands_of_a_container)
{
    check("CONFIG HELP\r\n", "*6\r\n+CONFIG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:\r\n+GET\r\n"
                             "+HELP\r\n+RESETSTAT\r\n+REWRITE\r\n+SET\r\n");
    for (const struct command *each = COMMANDS; each->name; each++) {
        char lines[64], error[64];
        if (!each->subcommands || each->op != 0)
            continue;
        if (strcmp(each->name, "cluster") == 0)
            continue; /* it is disabled here; cluster_commands_test.c asks for its help */
        snprintf(lines, sizeof lines, "%s help\r\n", each->name);
        cr_assert_eq(desk_answers(lines)[0], '*');
        snprintf(error, sizeof error, "-ERR wrong number of arguments for '%s|help' command\r\n", each->name);
        snprintf(lines, sizeof lines, "%s help x\r\n", each->name);
        check(lines, error);
    }
}
