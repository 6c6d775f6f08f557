#include "data/pieces.h"

#include <string.h>

#include "check.h"

#define SIZE_MAX_TRIED (4 * PIECE_BYTES)

static uint64_t state = 1;

/* Returns a pseudo-random number below this one. */
static size_t draw(size_t below)
{
    state = state * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (size_t)(state >> 33) % below;
}

/* Half of the numbers are at the borders of pieces. */
static size_t draw_offset(void)
{
    size_t offset = draw(SIZE_MAX_TRIED - 1);
    return draw(2) == 0 ? offset : offset / PIECE_BYTES * PIECE_BYTES + draw(2);
}

static void assert_bytes(const struct pieces *pieces, struct text value)
{
    struct pieces *same = pieces_new(value);
    cr_assert_eq(pieces_fingerprint(pieces), pieces_fingerprint(same));
    pieces_drop(same);
    for (size_t at = 0; at < value.size;) {
        struct text piece = pieces_at(pieces, at);
        cr_assert_leq(piece.size, value.size - at);
        cr_assert_arr_eq(piece.bytes, value.bytes + at, piece.size);
        at += piece.size;
    }
}

/* If this test fails, the formula has changed, and nodes with the old one would seem to differ. See "Level" in
 * fingerprint.h. */
Test(pieces, the_formula_of_the_fingerprint_stays)
{
    static uint8_t large[2 * PIECE_BYTES + 1];
    memset(large, 'x', sizeof large);
    struct pieces *pieces = pieces_new((struct text){large, sizeof large});
    cr_assert_eq(pieces_fingerprint(pieces), 0xa0065a1171c255d2);
    pieces_drop(pieces);
}

Test(pieces, a_shared_row_stays_as_it_is_while_the_other_changes, IS_SLOW)
{
    static uint8_t now[SIZE_MAX_TRIED], then[SIZE_MAX_TRIED];
    size_t size = 10, size_then = 0;
    struct pieces *pieces = pieces_new((struct text){now, size}), *shared = NULL;
    for (int i = 0; i < 3000; i++) {
        if (i % 7 == 0) {
            if (shared != NULL) {
                assert_bytes(shared, (struct text){then, size_then});
                pieces_drop(shared);
            }
            shared = pieces_hold(pieces);
            memcpy(then, now, size_then = size);
        }
        size_t offset = draw_offset(), end = offset + draw(SIZE_MAX_TRIED - offset);
        uint8_t part[SIZE_MAX_TRIED];
        memset(part, i, end - offset);
        memcpy(now + offset, part, end - offset);
        pieces = pieces_write(pieces, offset, (struct text){part, end - offset});
        size = end > size ? end : size;
        assert_bytes(pieces, (struct text){now, size});
    }
    pieces_drop(shared);
    pieces_drop(pieces);
}
