#include "base/letter.h"

#include <string.h>

#include "base/credit.h"
#include "base/memory.h"
#include "check.h"

/* ---- Lists ---- */

static void add_numbered(struct letter_list *list, uint64_t number)
{
    struct letter *letter = letter_new(LETTER_STOP);
    letter->number = number;
    letter_list_add(list, letter);
}

/* Takes a letter and returns its number; 0: the list is empty. */
static uint64_t take_numbered(struct letter_list *list)
{
    struct letter *letter = letter_list_take(list);
    uint64_t number = 0;
    if (letter == NULL)
        return 0;
    cr_assert_null(letter->next);
    number = letter->number;
    letter_free(letter);
    return number;
}

Test(letter, the_oldest_letter_of_a_list_comes_first)
{
    struct letter_list list = {0};
    for (uint64_t number = 1; number <= 5; number++)
        add_numbered(&list, number);
    for (uint64_t number = 1; number <= 3; number++)
        cr_assert_eq(take_numbered(&list), number);
    add_numbered(&list, 6);
    for (uint64_t number = 4; number <= 6; number++)
        cr_assert_eq(take_numbered(&list), number);
    cr_assert_eq(take_numbered(&list), 0u);
}

Test(letter, an_empty_list_can_be_filled_again)
{
    struct letter_list list = {0};
    cr_assert_null(letter_list_take(&list));
    for (uint64_t number = 1; number <= 3; number++) {
        add_numbered(&list, number);
        cr_assert_eq(take_numbered(&list), number);
        cr_assert_eq(take_numbered(&list), 0u);
    }
}

Test(letter, a_letter_from_another_list_brings_no_others_along)
{
    struct letter_list from = {0}, to = {0};
    add_numbered(&from, 1);
    add_numbered(&from, 2);
    letter_list_add(&to, letter_list_take(&from));
    cr_assert_eq(take_numbered(&to), 1u);
    cr_assert_eq(take_numbered(&to), 0u);
    cr_assert_eq(take_numbered(&from), 2u);
}

/* ---- Letters ---- */

Test(letter, all_fields_of_a_new_letter_except_its_kind_are_zero)
{
    struct letter *letter = letter_new(LETTER_MESSAGE);
    struct message nothing;
    memset(&nothing, 0, sizeof nothing);
    cr_assert_eq(letter->kind, LETTER_MESSAGE);
    cr_assert_eq(letter->number, 0);
    cr_assert_null(letter->credit);
    cr_assert_null(letter->next);
    cr_assert_arr_eq(&letter->message, &nothing, sizeof nothing);
    letter_free(letter);
}

Test(letter, null_can_be_freed)
{
    letter_free(NULL);
}

Test(letter, freeing_a_letter_gives_its_credit_back, .timeout = 30)
{
    struct credit *credit = credit_new(10);
    struct letter *letter = letter_new(LETTER_MESSAGE);
    cr_assert(credit_take(credit, 10));
    letter->credit = credit;
    letter->credit_bytes = 10;
    letter_free(letter);
    cr_assert(credit_take(credit, 1)); /* would wait forever otherwise */
    credit_free(credit);
}

/* ---- What letters own. The address sanitizer reports what is not freed, or freed twice. ---- */

static struct batch *batch_of_two(void)
{
    struct batch *batch = batch_new();
    batch_add(batch, entry_new(ENTRY_COMMAND, 1, 1, 0, "a", 1));
    batch_add(batch, entry_new(ENTRY_COMMAND, 1, 2, 0, "b", 1));
    return batch;
}

Test(letter, freeing_a_letter_of_any_kind_frees_its_entries)
{
    static const enum letter_kind KINDS[] = {LETTER_MESSAGE, LETTER_SAVE_ENTRIES, LETTER_ENTRIES_READ, LETTER_APPLY};
    for (size_t i = 0; i < sizeof KINDS / sizeof *KINDS; i++) {
        struct letter *letter = letter_new(KINDS[i]);
        letter->entries = batch_of_two();
        letter_free(letter);
    }
}

Test(letter, an_entry_that_somebody_else_holds_survives_its_letter)
{
    struct letter *letter = letter_new(LETTER_SAVE_ENTRIES);
    letter->entries = batch_of_two();
    struct entry *entry = entry_hold(letter->entries->list[1]);
    letter_free(letter);
    cr_assert_eq(entry->index, 2);
    entry_drop(entry);
}

Test(letter, freeing_a_letter_frees_what_its_kind_owns)
{
    static const enum letter_kind ERRORS[] = {LETTER_ROOM, LETTER_FAILED, LETTER_FILE_MADE};
    for (size_t i = 0; i < sizeof ERRORS / sizeof *ERRORS; i++) {
        struct letter *letter = letter_new(ERRORS[i]);
        letter->error = memory_new(sizeof *letter->error);
        letter_free(letter);
        letter_free(letter_new(ERRORS[i])); /* without an error */
    }
    static const enum letter_kind REQUESTS[] = {LETTER_PROPOSE, LETTER_READ, LETTER_QUERY};
    for (size_t i = 0; i < sizeof REQUESTS / sizeof *REQUESTS; i++) {
        struct letter *letter = letter_new(REQUESTS[i]);
        mailraft_buffer_put(&letter->request, "x", 1);
        letter_free(letter);
    }
    struct letter *message = letter_new(LETTER_MESSAGE);
    mailraft_buffer_put(&message->body, "x", 1);
    letter_free(message);
    struct letter *status = letter_new(LETTER_STATUS);
    status->status = memory_new(sizeof *status->status);
    letter_free(status);
    struct letter *apply = letter_new(LETTER_APPLY);
    apply->waits = memory_new(sizeof *apply->waits);
    apply->wait_count = 1;
    letter_free(apply);
    struct letter *reply = letter_new(LETTER_REPLY);
    mailraft_buffer_put(&reply->reply.bytes, "x", 1);
    letter_free(reply);
}

/* If letter_free() confused the kinds, it would take these bytes for pointers. */
Test(letter, freeing_a_letter_leaves_its_plain_values_alone)
{
    for (int kind = LETTER_STOP; kind <= LETTER_STATUS; kind++) {
        struct letter *letter = letter_new((enum letter_kind)kind);
        if (kind == LETTER_MESSAGE || kind == LETTER_CONNECTED || kind == LETTER_DISCONNECTED ||
            kind == LETTER_REACHED || kind == LETTER_LOST)
            memset(&letter->link, 0xab, sizeof letter->link);
        if (kind == LETTER_BALLOT_SAVED || kind == LETTER_SAVE_BALLOT)
            memset(&letter->ballot, 0xab, sizeof letter->ballot);
        if (kind == LETTER_UUID_SAVED || kind == LETTER_SAVE_UUID)
            memset(&letter->cluster_uuid, 0xab, sizeof letter->cluster_uuid);
        if (kind == LETTER_READ_ENTRIES)
            memset(&letter->range, 0xab, sizeof letter->range);
        if (kind == LETTER_APPLIED)
            memset(&letter->applied, 0xab, sizeof letter->applied);
        letter_free(letter);
    }
}

Test(letter, freeing_opened_storage_frees_everything_in_it)
{
    struct letter *letter = letter_new(LETTER_STORAGE_OPENED);
    letter->opened = memory_new(sizeof *letter->opened);
    terms_add(&letter->opened->terms, 1, 1);
    catalog_add(&letter->opened->catalog,
                &(struct run){.first = 1, .last = 1, .file = 1, .offset = 8192, .bytes = 512});
    letter->opened->tail = batch_of_two();
    letter->opened->configs = memory_new(sizeof *letter->opened->configs);
    letter->opened->configs[letter->opened->config_count++] = entry_hold(letter->opened->tail->list[0]);
    letter_free(letter);
}

Test(letter, empty_storage_can_be_freed)
{
    struct letter *letter = letter_new(LETTER_STORAGE_OPENED);
    letter_free(letter);
    letter = letter_new(LETTER_STORAGE_OPENED);
    letter->opened = memory_new(sizeof *letter->opened);
    letter_free(letter);
}

Test(letter, a_pool_turns_a_small_reply_into_a_new_request_and_frees_all_else)
{
    static const uint8_t large[2000];
    struct letter_pool pool = {.count = 0};
    struct letter *reply = letter_new(LETTER_REPLY), *other = letter_new(LETTER_REPLY);
    reply->number = 7;
    mailraft_buffer_put(&reply->reply.bytes, "+OK", 3);
    mailraft_buffer_put(&other->reply.bytes, large, sizeof large);
    const uint8_t *bytes = reply->reply.bytes.bytes;
    letter_pool_put(&pool, reply);
    letter_pool_put(&pool, other);
    letter_pool_put(&pool, letter_new(LETTER_FLOWING));
    cr_assert_eq(pool.count, 1);
    struct letter *request = letter_pool_take(&pool, LETTER_READ);
    cr_assert(request == reply && request->request.bytes == bytes);
    cr_assert(request->kind == LETTER_READ && request->number == 0 && request->request.size == 0);
    letter_free(request);
    letter_pool_fini(&pool);
}
