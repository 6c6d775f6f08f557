#include "data/fingerprint.h"

#include <string.h>

#include "check.h"

static struct text text(const char *chars)
{
    return (struct text){(const uint8_t *)chars, strlen(chars)};
}

/* If this test fails, the formula has changed, and nodes with the old one would seem to differ. See "Level" in
 * fingerprint.h. */
Test(fingerprint, the_formula_stays)
{
    struct removal removal = {3, 4, 5};
    struct versions versions = {.newest = 6, .forgotten = 7, .cleared = {8, 9}};
    cr_assert_eq(fingerprint_of_value(text("value")), 0x87d57e269b9df0f0);
    cr_assert_eq(fingerprint_of_key(text("name"), 1, 2, -7, true), 0x1313932762e5aa09);
    cr_assert_eq(fingerprint_of_removal(&removal), 0x9abc0d3ec202aad8);
    cr_assert_eq(fingerprint_of_versions(&versions), 6 + 3 * 7 + 5 * 8 + 7 * 9);
    cr_assert_eq(fingerprint_of_secret((const uint8_t *)"sixteen letters!"), 0x6eaf64b0ce97194d);
}
