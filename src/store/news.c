#include "store/news.h"

#include <string.h>

#include "base/buffer.h"
#include "base/bytes.h"

#define HEAD_BYTES 9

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
