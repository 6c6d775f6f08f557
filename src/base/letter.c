#include "base/letter.h"

#include "base/buffer.h"
#include "base/credit.h"
#include "base/memory.h"

void letter_list_add(struct letter_list *list, struct letter *letter)
{
    letter->next = NULL;
    if (list->first == NULL)
        list->first = letter;
    else
        list->last->next = letter;
    list->last = letter;
}

void letter_list_join(struct letter_list *list, struct letter_list *more)
{
    if (more->first == NULL)
        return;
    if (list->first == NULL)
        list->first = more->first;
    else
        list->last->next = more->first;
    list->last = more->last;
    more->first = NULL;
}

struct letter *letter_list_take(struct letter_list *list)
{
    struct letter *letter = list->first;
    if (letter == NULL)
        return NULL;
    list->first = letter->next;
    letter->next = NULL;
    return letter;
}

void letter_list_free(struct letter_list *list)
{
    while (list->first != NULL)
        letter_free(letter_list_take(list));
}

struct letter *letter_new(enum letter_kind kind)
{
    struct letter *letter = memory_new(sizeof *letter);
    letter->kind = kind;
    return letter;
}

static void free_trial(struct letter *letter)
{
    letter_list_join(&letter->trial.tried, &letter->trial.untried);
    while (letter->trial.tried.first != NULL)
        letter_free(letter_list_take(&letter->trial.tried));
    buffer_fini(&letter->trial.effects);
}

/* Frees what letters of this kind own, beside their entries. */
static void free_contents(struct letter *letter)
{
    switch (letter->kind) {
    case LETTER_CONNECTED:
        memory_free(letter->member);
        break;
    case LETTER_STORAGE_OPENED:
        storage_opened_free(letter->opened);
        break;
    case LETTER_SNAPSHOT_SAVED:
    case LETTER_SAVE_SNAPSHOT:
    case LETTER_LOAD_SNAPSHOT:
        snapshot_free(letter->saved.snapshot);
        memory_free(letter->saved.failure);
        break;
    case LETTER_SAVE_PORTION:
        snapshot_free(letter->portion.snapshot);
        buffer_fini(&letter->portion.bytes);
        memory_free(letter->portion.failure);
        break;
    case LETTER_SAVE_PART:
    case LETTER_PART_READ:
        buffer_fini(&letter->part.bytes);
        break;
    case LETTER_FETCHED:
        buffer_fini(&letter->fetch.bytes);
        memory_free(letter->fetch.failure);
        break;
    case LETTER_PORTION_SAVED:
    case LETTER_ROOM:
    case LETTER_FAILED:
    case LETTER_FILE_MADE:
    case LETTER_SNAPSHOT_BAD:
        memory_free(letter->error);
        break;
    case LETTER_ENTRIES_READ:
        memory_free(letter->range.damage);
        break;
    case LETTER_SCRUBBED:
        memory_free(letter->scrub.error);
        break;
    case LETTER_MESSAGE:
    case LETTER_CLIENTS_WANTED:
    case LETTER_CLIENTS_LISTED:
    case LETTER_OWN_ANSWERS:
        buffer_fini(&letter->body);
        buffer_fini(&letter->large);
        break;
    case LETTER_ADMIN:
    case LETTER_REPLICAS:
    case LETTER_PROPOSE:
    case LETTER_READ:
    case LETTER_BARRIER:
    case LETTER_QUERY:
        buffer_fini(&letter->request);
        buffer_fini(&letter->answer);
        break;
    case LETTER_TRY:
    case LETTER_TRIED:
        free_trial(letter);
        break;
    case LETTER_APPLY:
        for (size_t i = 0; i < letter->wait_count; i++) {
            letter_free(letter->waits[i].request);
            letter_list_free(&letter->waits[i].replies);
        }
        memory_free(letter->waits);
        break;
    case LETTER_REPLY:
        buffer_fini(&letter->reply.bytes);
        break;
    case LETTER_NEWS:
        buffer_fini(&letter->news);
        break;
    case LETTER_STATUS:
        memory_free(letter->status);
        break;
    default: /* nothing */
        break;
    }
}

void letter_give_credit(struct letter *letter)
{
    if (letter->credit != NULL)
        credit_give(letter->credit, letter->credit_bytes);
    letter->credit = NULL;
}

struct letter *letter_split_credit(struct letter *letter)
{
    struct letter *holder = letter_new(LETTER_REPLY);
    holder->credit = letter->credit;
    holder->credit_bytes = letter->credit_bytes;
    letter->credit = NULL;
    return holder;
}

void letter_free(struct letter *letter)
{
    if (letter == NULL)
        return;
    letter_give_credit(letter);
    batch_free(letter->entries);
    free_contents(letter);
    memory_free(letter);
}

/* ---- Pools ---- */

#define POOL_LETTERS_MAX 1024
#define POOL_BYTES_MAX   512 /* of the buffer in each */

struct letter *letter_pool_take(struct letter_pool *pool, enum letter_kind kind)
{
    struct letter *letter = pool->newest;
    if (letter == NULL)
        return letter_new(kind);
    struct mailraft_buffer bytes = letter->reply.bytes;
    pool->newest = letter->next;
    pool->count--;
    buffer_clear(&bytes);
    *letter = (struct letter){.kind = kind, .request = bytes};
    return letter;
}

void letter_pool_put(struct letter_pool *pool, struct letter *letter)
{
    if (letter->kind != LETTER_REPLY || letter->reply.bytes.room > POOL_BYTES_MAX || pool->count == POOL_LETTERS_MAX) {
        letter_free(letter);
        return;
    }
    letter_give_credit(letter);
    letter->next = pool->newest;
    pool->newest = letter;
    pool->count++;
}

void letter_pool_fini(struct letter_pool *pool)
{
    while (pool->count > 0)
        letter_free(letter_pool_take(pool, LETTER_READ));
}
