#include "store/news.h"

#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "data/keyspace.h"

#define HEAD_BYTES   9
#define CHANGE_BYTES 15

bool log_point_is_before(struct log_point point, struct log_point other)
{
    return point.index != other.index ? point.index < other.index : point.step < other.step;
}

void news_put(const struct news *news, struct report report)
{
    if (news == NULL || news->out == NULL)
        return;
    uint8_t head[HEAD_BYTES] = {(uint8_t)report.kind};
    bytes_put_u32(head + 1, (uint32_t)report.subject.size);
    bytes_put_u32(head + 5, (uint32_t)report.body.size);
    mailraft_buffer_put(news->out, head, sizeof head);
    mailraft_buffer_put(news->out, report.subject.bytes, report.subject.size);
    mailraft_buffer_put(news->out, report.body.bytes, report.body.size);
}

void news_put_change(const struct news *news, enum report_kind kind, size_t database, unsigned event,
                     struct text subject)
{
    if (news == NULL || !news->has_changes)
        return;
    enum author author = event == KEY_EXPIRED ? BY_STORE : news->author;
    uint8_t body[CHANGE_BYTES] = {(uint8_t)database, (uint8_t)event, (uint8_t)author};
    bytes_put_u64(body + 3, news->point.index);
    bytes_put_u32(body + 11, news->point.step);
    news_put(news, (struct report){kind, subject, {body, sizeof body}});
}

struct change news_change_of(const struct report *report)
{
    const uint8_t *body = report->body.bytes;
    return (struct change){body[0], body[1], body[2], {bytes_get_u64(body + 3), bytes_get_u32(body + 11)}};
}

static void put_notification(const struct news *news, const char *kind, size_t database, struct text about,
                             struct text body)
{
    struct mailraft_buffer channel = {.bytes = NULL};
    buffer_print(&channel, "__%s@%zu__:", kind, database);
    mailraft_buffer_put(&channel, about.bytes, about.size);
    news_put(news, (struct report){REPORT_MESSAGE, {channel.bytes, channel.size}, body});
    buffer_fini(&channel);
}

void news_put_event(const struct news *news, enum event_class class, const char *event, size_t database,
                    struct text key)
{
    if (news == NULL || news->out == NULL || strchr(news->events, (int)class) == NULL)
        return;
    if (strchr(news->events, 'K') != NULL)
        put_notification(news, "keyspace", database, key, text_from(event));
    if (strchr(news->events, 'E') != NULL)
        put_notification(news, "keyevent", database, text_from(event), key);
}

bool news_take(struct text *row, struct report *report)
{
    if (row->size == 0)
        return false;
    report->kind = (enum report_kind)row->bytes[0];
    report->subject = (struct text){row->bytes + HEAD_BYTES, bytes_get_u32(row->bytes + 1)};
    report->body = (struct text){report->subject.bytes + report->subject.size, bytes_get_u32(row->bytes + 5)};
    size_t size = HEAD_BYTES + report->subject.size + report->body.size;
    *row = (struct text){row->bytes + size, row->size - size};
    return true;
}
