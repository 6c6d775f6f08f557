#include "store/scripts/readings.h"

#include "base/buffer.h"
#include "base/bytes.h"

#define NOTE_MARK          '?'
#define NOTE_HEAD_BYTES    22
#define READING_HEAD_BYTES 8

void readings_add(struct mailraft_buffer *list, uint32_t step, struct text name)
{
    uint8_t head[READING_HEAD_BYTES];
    bytes_put_u32(head, step);
    bytes_put_u32(head + 4, (uint32_t)name.size);
    mailraft_buffer_put(list, head, sizeof head);
    mailraft_buffer_put(list, name.bytes, name.size);
}

/* Takes a head that ends with a size, and the bytes behind it. Returns NULL if the text is too short. */
static const uint8_t *take_sized(struct text *text, size_t head_bytes, struct text *body)
{
    const uint8_t *head = text->bytes;
    if (text->size < head_bytes || bytes_get_u32(head + head_bytes - 4) > text->size - head_bytes)
        return NULL;
    *body = (struct text){head + head_bytes, bytes_get_u32(head + head_bytes - 4)};
    *text = (struct text){body->bytes + body->size, text->size - head_bytes - body->size};
    return head;
}

bool readings_take(struct text *list, uint32_t *step, struct text *name)
{
    const uint8_t *head = take_sized(list, READING_HEAD_BYTES, name);
    if (head != NULL)
        *step = bytes_get_u32(head);
    return head != NULL;
}

void readings_put_note(const struct readings_note *note, struct mailraft_buffer *answer)
{
    struct mailraft_buffer whole = {.bytes = NULL};
    uint8_t head[NOTE_HEAD_BYTES] = {NOTE_MARK, [17] = note->is_cut};
    bytes_put_u64(head + 1, note->seen_index);
    bytes_put_u32(head + 9, note->first_step);
    bytes_put_u32(head + 13, note->last_step);
    bytes_put_u32(head + 18, (uint32_t)note->list.size);
    mailraft_buffer_put(&whole, head, sizeof head);
    mailraft_buffer_put(&whole, note->list.bytes, note->list.size);
    mailraft_buffer_put(&whole, answer->bytes, answer->size);
    buffer_fini(answer);
    *answer = whole;
}

bool readings_take_note(struct text *answer, struct readings_note *note)
{
    if (answer->size == 0 || answer->bytes[0] != NOTE_MARK)
        return false;
    const uint8_t *head = take_sized(answer, NOTE_HEAD_BYTES, &note->list);
    if (head != NULL)
        *note = (struct readings_note){bytes_get_u64(head + 1), bytes_get_u32(head + 9), bytes_get_u32(head + 13),
                                       head[17] != 0, note->list};
    return head != NULL;
}
