#include "store/users/user_bulletin.h"

#include <string.h>

#include "store/users/acl_user.h"

#define PAIR_BYTES (2 * sizeof(uint64_t))

/* No reply of RESP begins like this. As a number, it is larger than any that an inner operation answers. */
#define STALE_MARK "?STALE\r\n"

void bulletin_put_head(struct bulletin head, struct mailraft_buffer *out)
{
    uint8_t kind = (uint8_t)head.kind;
    mailraft_buffer_put(out, &kind, 1);
    uint64_t numbers[] = {head.version, head.base};
    text_put_u64s(out, numbers, bulletin_is_text(&head) ? 1 : 2);
}

void bulletin_put_record(struct user_record record, struct mailraft_buffer *out)
{
    text_put_u64s(out, (uint64_t[]){record.generation, record.version}, 2);
    mailraft_buffer_put(out, record.line.bytes, record.line.size);
    mailraft_buffer_put(out, "\n", 1);
}

bool bulletin_read(struct bulletin *bulletin, struct text bytes)
{
    if (bytes.size == 0)
        return false;
    *bulletin = (struct bulletin){.kind = bytes.bytes[0]};
    bool is_text = bulletin_is_text(bulletin);
    size_t head_bytes = 1 + (is_text ? sizeof(uint64_t) : PAIR_BYTES);
    if (bytes.size < head_bytes || (!is_text && bulletin->kind != BULLETIN_ALL && bulletin->kind != BULLETIN_SOME))
        return false;
    bulletin->version = text_u64(text_behind(bytes, 1), 0);
    bulletin->base = is_text ? 0 : text_u64(text_behind(bytes, 1), 1);
    bulletin->rest = text_behind(bytes, head_bytes);
    return true;
}

bool bulletin_take(struct bulletin *bulletin, struct user_record *record)
{
    *record = (struct user_record){.generation = GENERATION_FIRST, .version = bulletin->version};
    if (!bulletin_is_text(bulletin)) {
        if (bulletin->rest.size < PAIR_BYTES)
            return false;
        record->generation = text_u64(bulletin->rest, 0);
        record->version = text_u64(bulletin->rest, 1);
        bulletin->rest = text_behind(bulletin->rest, PAIR_BYTES);
    }
    record->line = text_take_until(&bulletin->rest, '\n');
    return acl_is_name(user_record_name(*record));
}

void stale_answer_begin(struct mailraft_buffer *out)
{
    mailraft_buffer_put(out, STALE_MARK, strlen(STALE_MARK));
}

bool stale_answer_take(struct text *answer)
{
    if (answer->size == 0 || answer->bytes[0] != STALE_MARK[0] || !text_begins(*answer, STALE_MARK))
        return false;
    *answer = text_behind(*answer, strlen(STALE_MARK));
    return true;
}
