/* lcs.c - LCS: the longest common subsequence of two strings, a and b.
 *
 * The usual table holds the length of the result for each beginning of a (a row) and each beginning of b (a column).
 * Ours has one bit for each cell, which is 0 if the length there is greater than in the column before. One addition
 * computes 64 cells.
 *
 * Source:    Crochemore, Iliopoulos, Pinzon and Reid, "A fast and practical bit-vector algorithm for the longest common
 *            subsequence problem" (2001). */
#include "base/buffer.h"
#include "base/memory.h"
#include "store/call.h"

#define CELLS_MAX  (KEYSPACE_VALUE_MAX / 4) /* as in Redis */
#define SIDE_MIN   32  /* a shorter side counts as this long, so that the table has at most 32 MiB */
#define ITEM_CELLS 256 /* this many cells count as one item for store_may_work() */

struct comparison {
    const struct key *a, *b; /* NULL: absent, which is like an empty string */
    size_t rows, columns;    /* their sizes */

    bool wants_length, wants_matches, with_sizes; /* LEN, IDX, WITHMATCHLEN */
    int64_t size_min;                             /* MINMATCHLEN */

    uint8_t *common; /* has `rows` bytes, and the result is the last `length` ones */
    size_t length, match_count;
    struct mailraft_buffer matches; /* as replies, the last one first */
};

static bool find_string(struct store_call *call, struct text name, const struct key **key, size_t *size)
{
    *key = keyspace_find(call->keyspace, name);
    *size = *key != NULL ? key_value_size(*key) : 0;
    return *key == NULL || key_type(*key) == TYPE_STRING ||
           store_refuse(call, "The specified keys must contain string values");
}

static bool read_options(struct store_call *call, struct comparison *lcs)
{
    for (size_t i = 2; i < call->count; i++) {
        if (store_is_option(call->arguments[i], "LEN"))
            lcs->wants_length = true;
        else if (store_is_option(call->arguments[i], "IDX"))
            lcs->wants_matches = true;
        else if (store_is_option(call->arguments[i], "WITHMATCHLEN"))
            lcs->with_sizes = true;
        else if (!store_is_option(call->arguments[i], "MINMATCHLEN") || i + 1 == call->count)
            return store_refuse(call, "syntax error");
        else if (!store_read_integer(call, call->arguments[++i], &lcs->size_min))
            return false;
    }
    return !lcs->wants_length || !lcs->wants_matches ||
           store_refuse(call, "If you want both the length and indexes, please just use IDX.");
}

static bool may_compare(struct store_call *call, size_t rows, size_t columns)
{
    size_t cells = (rows < SIDE_MIN ? SIDE_MIN : rows + 1) * (columns < SIDE_MIN ? SIDE_MIN : columns + 1);
    if (cells > CELLS_MAX)
        return store_refuse(call, "Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
    return store_may_work(call, cells / ITEM_CELLS);
}

static uint8_t byte_at(const struct key *key, size_t offset)
{
    return key_value_at(key, offset).bytes[0];
}

/* Returns the table, which the caller frees. It has a word for each row of the first 64 columns, and so on. */
static uint64_t *new_table(const struct comparison *lcs)
{
    uint64_t *table = memory_resize(NULL, ((lcs->columns + 63) / 64 * lcs->rows + 1) * sizeof *table);
    bool *carries = memory_new(lcs->rows + 1);
    for (size_t first = 0; first < lcs->columns; first += 64) {
        uint64_t columns_with[256] = {0}, cells = UINT64_MAX;
        for (size_t i = 0; i < 64 && first + i < lcs->columns; i++)
            columns_with[byte_at(lcs->b, first + i)] |= UINT64_C(1) << i;
        for (size_t row = 0; row < lcs->rows; row++) {
            uint64_t equal = columns_with[byte_at(lcs->a, row)], sum = cells + (cells & equal) + carries[row];
            carries[row] = carries[row] ? sum <= cells : sum < cells;
            cells = sum | (cells & ~equal);
            table[first / 64 * lcs->rows + row] = cells;
        }
    }
    memory_free(carries);
    return table;
}

static void put_span(struct mailraft_buffer *out, size_t first, size_t size)
{
    reply_put_array(out, 2);
    reply_put_integer(out, (int64_t)first);
    reply_put_integer(out, (int64_t)(first + size - 1));
}

static void add_match(struct comparison *lcs, size_t row, size_t column, size_t size)
{
    if (!lcs->wants_matches || (int64_t)size < lcs->size_min)
        return;
    lcs->match_count++;
    reply_put_array(&lcs->matches, lcs->with_sizes ? 3 : 2);
    put_span(&lcs->matches, row, size);
    put_span(&lcs->matches, column, size);
    if (lcs->with_sizes)
        reply_put_integer(&lcs->matches, (int64_t)size);
}

/* Collects the result from its end. If there is a choice, it skips a byte of b, because Redis does. */
static void walk_back(struct comparison *lcs, const uint64_t *table)
{
    for (size_t row = lcs->rows, column = lcs->columns; row > 0 && column > 0;) {
        size_t end = row;
        for (; row > 0 && column > 0 && byte_at(lcs->a, row - 1) == byte_at(lcs->b, column - 1); row--, column--)
            lcs->common[lcs->rows - ++lcs->length] = byte_at(lcs->a, row - 1);
        if (row < end)
            add_match(lcs, row, column, end - row);
        else if ((table[(column - 1) / 64 * lcs->rows + row - 1] >> (column - 1) % 64 & 1) == 0)
            row--;
        else
            column--;
    }
}

static void put_result(struct store_call *call, const struct comparison *lcs)
{
    if (lcs->wants_matches) {
        reply_put_map(call->out, 2, call->resp3);
        reply_put_text(call->out, "matches");
        reply_put_array(call->out, lcs->match_count);
        mailraft_buffer_put(call->out, lcs->matches.bytes, lcs->matches.size);
        reply_put_text(call->out, "len");
    }
    if (lcs->wants_matches || lcs->wants_length)
        reply_put_integer(call->out, (int64_t)lcs->length);
    else
        store_put_bulk(call, (struct text){lcs->common + lcs->rows - lcs->length, lcs->length});
}

void store_lcs(struct store_call *call)
{
    struct comparison lcs = {.a = NULL};
    if (!find_string(call, call->arguments[0], &lcs.a, &lcs.rows) ||
        !find_string(call, call->arguments[1], &lcs.b, &lcs.columns) || !read_options(call, &lcs) ||
        !may_compare(call, lcs.rows, lcs.columns))
        return;
    uint64_t *table = new_table(&lcs);
    lcs.common = memory_resize(NULL, lcs.rows + 1);
    walk_back(&lcs, table);
    put_result(call, &lcs);
    buffer_fini(&lcs.matches);
    memory_free(lcs.common);
    memory_free(table);
}
