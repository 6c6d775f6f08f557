#include "check.h"

#include "base/cargo/remnant.h"

/* Makes the remnant of a log with these terms: "112" means 1@1 2@1 3@2. The log lies in file 1. */
static struct remnant remnant_of(const char *text)
{
    struct remnant remnant = {.exists = false};
    struct terms terms = {.count = 0};
    struct catalog catalog = {.count = 0};
    for (; *text != '\0'; text++)
        terms_add(&terms, terms.last_index + 1, (raft_term)(*text - '0'));
    catalog_add(&catalog, &(struct run){.first = 1, .last = terms.last_index, .file = 1, .bytes = 1});
    remnant_begin(&remnant, &terms, &catalog);
    terms_fini(&terms);
    catalog_fini(&catalog);
    return remnant;
}

/* Bridges a hole in file 2. Then checks the term and the file of each entry; "-" is for one that is not known. */
static void expect_bridged(const char *log, struct entry_id last, struct entry_id earlier, const char *terms,
                           const char *files)
{
    struct remnant remnant = remnant_of(log);
    char found_terms[20] = "", found_files[20] = "";
    remnant_bridge(&remnant, last, earlier, (struct run){.file = 2, .bytes = 1});
    for (raft_index index = 1; index <= remnant.terms.last_index; index++) {
        const struct run *run = catalog_find(&remnant.catalog, index);
        found_terms[index - 1] = "-123456789"[terms_at(&remnant.terms, index)];
        found_files[index - 1] = "-12"[run != NULL ? run->file : 0];
    }
    cr_assert_str_eq(found_terms, terms);
    cr_assert_str_eq(found_files, files);
    remnant_fini(&remnant);
}

Test(remnant, an_existing_one_is_not_replaced)
{
    struct remnant remnant = remnant_of("112");
    remnant_begin(&remnant, &(struct terms){.count = 0}, &(struct catalog){.count = 0});
    cr_assert_eq(remnant.terms.last_index, 3);
    remnant_fini(&remnant);
    cr_assert_not(remnant.exists);
}

Test(remnant, a_hole_within_a_term_has_that_term)
{
    expect_bridged("112", (struct entry_id){5, 2}, (struct entry_id){2, 1}, "11222", "11122");
}

Test(remnant, a_term_may_begin_in_the_hole)
{
    expect_bridged("112", (struct entry_id){6, 3}, (struct entry_id){4, 2}, "112233", "111222");
}

Test(remnant, the_hole_may_have_replaced_entries)
{
    expect_bridged("1122", (struct entry_id){4, 3}, (struct entry_id){2, 1}, "1133", "1122");
    expect_bridged("1133", (struct entry_id){3, 2}, (struct entry_id){2, 1}, "112", "112");
    expect_bridged("1133", (struct entry_id){4, 1}, (struct entry_id){0, 0}, "1111", "1122");
}

Test(remnant, begins_anew_if_the_hole_hides_a_whole_term)
{
    expect_bridged("11", (struct entry_id){5, 3}, (struct entry_id){4, 2}, "----3", "-----");
}

/* Lets the remnant keep entries of a log in file 2, and checks the file of each entry. The remnant's own entries behind
 * `placed` have never reached the disk. */
static void expect_kept(const char *had, raft_index placed, const char *text, raft_index first, const char *files)
{
    struct remnant remnant = remnant_of(had), log = remnant_of(text);
    char found_files[20] = "";
    catalog_cut(&remnant.catalog, placed);
    log.catalog.list[0].file = 2;
    remnant_keep(&remnant, &log.terms, &log.catalog, first, log.terms.last_index);
    for (raft_index index = 1; index <= remnant.terms.last_index; index++) {
        const struct run *run = catalog_find(&remnant.catalog, index);
        found_files[index - 1] = "-12"[run != NULL ? run->file : 0];
    }
    cr_assert_str_eq(found_files, files);
    remnant_fini(&remnant);
    remnant_fini(&log);
}

Test(remnant, an_existing_one_points_to_the_chosen_copies_of_its_own_entries)
{
    expect_kept("11222", 5, "1122", 1, "22221");
    expect_kept("11222", 5, "1122", 3, "11221");
    expect_kept("11222", 5, "1122", 5, "11111");
    expect_kept("11222", 5, "1123", 2, "12211");
}

Test(remnant, copies_leave_no_gap_behind_entries_that_never_reached_the_disk)
{
    expect_kept("11222", 2, "1122", 3, "1122-");
    expect_kept("11222", 2, "1122", 4, "11---");
}
