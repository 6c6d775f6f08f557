#include "base/cargo/tag.h"

#include "base/buffer.h"
#include "base/bytes.h"

#define TRIAL_BYTES_LEAST (16 * 1024 * 1024)
#define TRIAL_BYTES_MOST  (256 * 1024 * 1024)

/* ---- Writing ---- */

size_t trial_bytes_max(uint64_t memory_bytes_max)
{
    uint64_t quarter = memory_bytes_max / 4;
    return quarter < TRIAL_BYTES_LEAST ? TRIAL_BYTES_LEAST : quarter < TRIAL_BYTES_MOST ? quarter : TRIAL_BYTES_MOST;
}

static void put_size(struct mailraft_buffer *payload, size_t size)
{
    uint8_t bytes[4];
    bytes_put_u32(bytes, (uint32_t)size);
    mailraft_buffer_put(payload, bytes, sizeof bytes);
}

void tag_put(struct mailraft_buffer *command, struct tag tag)
{
    uint8_t bytes[TAG_BYTES];
    bytes_put_u64(bytes, tag.incarnation);
    bytes_put_u64(bytes + 8, tag.number);
    mailraft_buffer_put(command, bytes, sizeof bytes);
}

void tagged_answer_put(struct mailraft_buffer *answers, const struct tagged_answer *answer)
{
    tag_put(answers, answer->tag);
    put_size(answers, answer->size);
    mailraft_buffer_put(answers, answer->bytes, answer->size);
}

void tagged_answers_append(struct mailraft_buffer *effects, const struct mailraft_buffer *answers)
{
    mailraft_buffer_put(effects, answers->bytes, answers->size);
    put_size(effects, answers->size);
}

/* ---- Reading ---- */

/* A payload begins with the command, and the answers follow it. */
struct layout {
    size_t command_size, answers_size;
};

static struct layout layout_of(const struct entry *entry)
{
    size_t size = entry_payload_size(entry);
    if (entry->kind == ENTRY_COMMAND)
        return (struct layout){size, 0};
    if (entry->kind == ENTRY_ANSWERS)
        return (struct layout){0, size};
    if (entry->kind == ENTRY_TAGGED && size >= TAG_BYTES)
        return (struct layout){size - TAG_BYTES, 0};
    if (entry->kind != ENTRY_TRIAL || size < TRIAL_TAIL_BYTES)
        return (struct layout){0, 0};
    size -= TRIAL_TAIL_BYTES;
    size_t answers_size = bytes_get_u32(entry_payload(entry) + size);
    return answers_size <= size ? (struct layout){size - answers_size, answers_size} : (struct layout){0, 0};
}

const uint8_t *entry_command(const struct entry *entry, size_t *size)
{
    *size = layout_of(entry).command_size;
    bool may_be_empty = entry->kind == ENTRY_COMMAND || entry->kind == ENTRY_TAGGED;
    return *size > 0 || may_be_empty ? entry_payload(entry) : NULL;
}

bool entry_is_part(const struct entry *entry)
{
    return entry->kind == ENTRY_ANSWERS || entry->kind == ENTRY_EFFECTS;
}

bool effects_join(struct mailraft_buffer *effects, const struct entry *entry)
{
    if (entry->kind == ENTRY_EFFECTS)
        mailraft_buffer_put(effects, entry_payload(entry), entry_payload_size(entry));
    else if (entry->kind != ENTRY_TRIAL && effects->size > 0)
        buffer_fini(effects);
    return entry->kind == ENTRY_TRIAL && effects->size > 0;
}

static struct tag tag_at(const uint8_t *bytes)
{
    return (struct tag){bytes_get_u64(bytes), bytes_get_u64(bytes + 8)};
}

struct tag tag_of(const struct entry *entry)
{
    size_t size = entry_payload_size(entry);
    return size >= TAG_BYTES ? tag_at(entry_payload(entry) + size - TAG_BYTES) : (struct tag){0, 0};
}

bool tagged_answer_next(const struct entry *entry, size_t *at, struct tagged_answer *answer)
{
    struct layout layout = layout_of(entry);
    if (layout.answers_size - *at < TAGGED_ANSWER_HEAD_BYTES)
        return false;
    const uint8_t *head = entry_payload(entry) + layout.command_size + *at;
    *answer = (struct tagged_answer){tag_at(head), head + TAGGED_ANSWER_HEAD_BYTES, bytes_get_u32(head + TAG_BYTES)};
    if (answer->size > layout.answers_size - *at - TAGGED_ANSWER_HEAD_BYTES)
        return false;
    *at += TAGGED_ANSWER_HEAD_BYTES + answer->size;
    return true;
}
