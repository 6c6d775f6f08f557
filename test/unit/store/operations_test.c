#include "store/operations.h"

#include <string.h>

#include "base/buffer.h"
#include "check.h"
#include "redis/commands/commands.h"
#include "store/feature.h"
#include "unit/lib/bare_store.h"

TestSuite(operations, .init = bare_open, .fini = bare_close);

Test(operations, every_operation_has_a_function)
{
    cr_assert_null(STORE_OPERATIONS[0].run);
    for (size_t op = 1; op <= STORE_OP_LAST; op++)
        cr_assert(STORE_OPERATIONS[op].run != NULL, "%zu", op);
}

Test(operations, every_operation_has_a_feature_level_that_this_program_knows)
{
    for (size_t op = 1; op <= STORE_OP_LAST; op++)
        cr_assert(STORE_OPERATIONS[op].feature_level >= FEATURE_BASIS &&
                      STORE_OPERATIONS[op].feature_level <= FEATURE_HIGHEST,
                  "%zu", op);
}

Test(operations, no_read_needs_more_memory)
{
    for (size_t op = 1; op <= STORE_OP_LAST; op++)
        cr_assert_not(STORE_OPERATIONS[op].read && STORE_OPERATIONS[op].grows, "%zu", op);
}

/* PUBLISH goes through the log, but has no flag "write", because it changes no key. */
static void check_flags(const struct command *commands)
{
    for (const struct command *each = commands; each != NULL && each->name != NULL; each++) {
        check_flags(each->subcommands);
        if (each->op == 0 || store_op_is_script(each->op))
            continue;
        const struct store_operation *operation = &STORE_OPERATIONS[each->op];
        cr_assert_eq(operation->read + operation->publishes + ((each->flags & CMD_WRITE) != 0), 1, "%s", each->name);
        cr_assert_eq(operation->grows, (each->flags & CMD_DENYOOM) != 0, "%s", each->name);
        cr_assert_eq(operation->blocks, (each->flags & CMD_BLOCKING) != 0, "%s", each->name);
    }
}

/* COMMAND shows these flags to clients, which rely on them. */
Test(operations, reads_and_growing_operations_have_the_same_flags_in_the_table_of_commands)
{
    check_flags(COMMANDS);
}

Test(operations, the_type_of_an_operation_is_that_of_its_category)
{
    static const unsigned CATEGORIES[TYPE_COUNT] = {
        [TYPE_STRING] = ACL_STRING | ACL_BITMAP | ACL_HYPERLOGLOG,
        [TYPE_LIST] = ACL_LIST,
        [TYPE_SET] = ACL_SET,
        [TYPE_HASH] = ACL_HASH,
        [TYPE_ZSET] = ACL_SORTEDSET | ACL_GEO,
        [TYPE_STREAM] = ACL_STREAM,
    };
    for (const struct command *each = COMMANDS; each->name != NULL; each++) {
        if (each->op == 0 || each->op == STORE_SORT || each->op == STORE_SORT_RO) /* SORT has three types */
            continue;
        for (enum value_type type = 0; type < TYPE_COUNT; type++)
            cr_assert_eq(STORE_OPERATIONS[each->op].type == type, (command_categories(each) & CATEGORIES[type]) != 0,
                         "%s", each->name);
    }
}

static bool is_resp(enum store_op op)
{
    return op != STORE_LITERAL && op != STORE_VERSIONS && op != STORE_STATE && op != STORE_TIME_OUT;
}

/* Requests from other nodes have not passed a session, which would have checked the number of arguments. */
Test(operations, any_number_of_any_arguments_is_answered, IS_SLOW)
{
    static const struct text words[] = {
        {NULL, 0},
        {(const uint8_t *)"", 0},
        {(const uint8_t *)"a", 1},
        {(const uint8_t *)"1", 1},
        {(const uint8_t *)"-1", 2},
        {(const uint8_t *)"\0\r\n", 3},
        {(const uint8_t *)"EX", 2},
        {(const uint8_t *)"COUNT", 5},
    };
    struct text arguments[6];
    for (size_t op = 1; op <= STORE_OP_LAST; op++)
        for (size_t i = 0; i < 8 * 8 * 8 * 7 && !STORE_OPERATIONS[op].script; i++) {
            for (size_t j = 0; j < 6; j++)
                arguments[j] = words[(i >> (3 * (j % 3)) & 7) ^ (j / 3)];
            bare_run((enum store_op)op, arguments, i / (8 * 8 * 8));
            cr_assert(!is_resp((enum store_op)op) || bare.out->size >= 3, "%zu", op);
        }
}

Test(operations, the_same_calls_make_the_same_answers_and_data)
{
    static const char *const lines[] = {
        "set a 1 px 100", "incrbyfloat a 0.1", "append b xyz",  "setrange b 10 q",
        "copy b c",       "randomkey",         "expire c 5",    "scan 0",
        "keys *",         "object encoding b", "pexpiretime a",
    };
    struct mailraft_buffer first = {.bytes = NULL}, second = {.bytes = NULL};
    for (struct mailraft_buffer *all = &first; all != NULL; all = all == &first ? &second : NULL) {
        for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
            const char *answer = bare_ask(lines[i]);
            mailraft_buffer_put(all, answer, strlen(answer) + 1);
        }
        bare_close();
        bare_open();
    }
    cr_assert_eq(first.size, second.size);
    cr_assert_arr_eq(first.bytes, second.bytes, first.size);
    buffer_fini(&first);
    buffer_fini(&second);
}
