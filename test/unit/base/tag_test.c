#include "base/cargo/tag.h"

#include <string.h>

#include "base/buffer.h"
#include "check.h"

static struct entry *entry_of(enum entry_kind kind, const void *payload, size_t size)
{
    return entry_new(kind, 1, 1, 0, payload, size);
}

static void assert_command(const struct entry *entry, const char *expected)
{
    size_t size = 99;
    const uint8_t *command = entry_command(entry, &size);
    cr_assert_eq(command != NULL, expected != NULL);
    cr_assert_eq(size, expected != NULL ? strlen(expected) : 0);
    cr_assert(size == 0 || memcmp(command, expected, size) == 0);
}

Test(tag, follows_the_command)
{
    static const char BYTES[] = "add\1\0\0\0\0\0\0\0\2\1\0\0\0\0\0\0";
    struct mailraft_buffer payload = {0};
    mailraft_buffer_put(&payload, "add", 3);
    tag_put(&payload, (struct tag){1, 258});
    cr_assert(payload.size == sizeof BYTES - 1 && memcmp(payload.bytes, BYTES, payload.size) == 0);
    struct entry *entry = entry_of(ENTRY_TAGGED, payload.bytes, payload.size);
    assert_command(entry, "add");
    cr_assert_eq(tag_of(entry).incarnation, 1);
    cr_assert_eq(tag_of(entry).number, 258);
    entry_drop(entry);
    buffer_fini(&payload);
}

Test(tag, a_trial_has_its_effects_and_then_its_answers)
{
    struct mailraft_buffer payload = {0}, answers = {0};
    struct tagged_answer answer;
    size_t at = 0;
    mailraft_buffer_put(&payload, "effects", 7);
    tagged_answer_put(&answers, &(struct tagged_answer){{1, 2}, (const uint8_t *)"two", 3});
    tagged_answer_put(&answers, &(struct tagged_answer){{3, 4}, NULL, 0});
    tagged_answers_append(&payload, &answers);
    struct entry *entry = entry_of(ENTRY_TRIAL, payload.bytes, payload.size);
    assert_command(entry, "effects");
    cr_assert(tagged_answer_next(entry, &at, &answer));
    cr_assert(answer.tag.number == 2 && answer.size == 3 && memcmp(answer.bytes, "two", 3) == 0);
    cr_assert(tagged_answer_next(entry, &at, &answer));
    cr_assert(answer.tag.incarnation == 3 && answer.size == 0);
    cr_assert_not(tagged_answer_next(entry, &at, &answer));
    entry_drop(entry);
    buffer_fini(&payload);
    buffer_fini(&answers);
}

static bool join(struct mailraft_buffer *effects, enum entry_kind kind, const char *payload, size_t size)
{
    struct entry *entry = entry_of(kind, payload, size);
    bool joined = effects_join(effects, entry);
    entry_drop(entry);
    return joined;
}

Test(tag, parts_of_effects_count_with_their_trial_unless_another_entry_comes_first)
{
    struct mailraft_buffer effects = {.bytes = NULL};
    cr_assert_not(join(&effects, ENTRY_EFFECTS, "void", 4));
    cr_assert_not(join(&effects, ENTRY_NO_OP, "", 0));
    cr_assert_not(join(&effects, ENTRY_TRIAL, "\0\0\0\0", 4));
    cr_assert_not(join(&effects, ENTRY_EFFECTS, "eff", 3));
    cr_assert_not(join(&effects, ENTRY_EFFECTS, "ects", 4));
    cr_assert(join(&effects, ENTRY_TRIAL, "\0\0\0\0", 4));
    cr_assert(effects.size == 7 && memcmp(effects.bytes, "effects", 7) == 0);
    buffer_fini(&effects);
}

Test(tag, a_payload_that_is_too_short_for_its_sizes_counts_as_empty)
{
    static const char HUGE_ANSWER[] = "\1\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0\376\377\377\377x";
    struct entry *entries[] = {entry_of(ENTRY_TRIAL, "abc", 3), entry_of(ENTRY_TRIAL, "ab\3\0\0\0", 6),
                               entry_of(ENTRY_TRIAL, "\0\0\0\0", 4),
                               entry_of(ENTRY_ANSWERS, HUGE_ANSWER, sizeof HUGE_ANSWER - 1)};
    for (size_t i = 0; i < sizeof entries / sizeof(struct entry *); i++) {
        assert_command(entries[i], NULL);
        cr_assert_not(tagged_answer_next(entries[i], &(size_t){0}, &(struct tagged_answer){.size = 0}));
        entry_drop(entries[i]);
    }
    struct entry *tagged = entry_of(ENTRY_TAGGED, "abc", 3);
    assert_command(tagged, "");
    cr_assert_eq(tag_of(tagged).incarnation, 0);
    entry_drop(tagged);
}
