#include "store/news.h"

#include <string.h>

#include "base/buffer.h"

void news_put(const struct news *news, struct report report)
{
    if (news == NULL || news->out == NULL)
        return;
    bool was_full = news->out->size > NEWS_BYTES_MAX;
    if (was_full && report.kind < REPORT_GAP)
        return;
    mailraft_buffer_put(news->out, &report, sizeof report);
    mailraft_buffer_put(news->out, report.subject.bytes, report.subject.size);
    mailraft_buffer_put(news->out, report.body.bytes, report.body.size);
    if (!was_full && news->out->size > NEWS_BYTES_MAX)
        news_put(news, (struct report){.kind = REPORT_GAP});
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
    memcpy(report, row->bytes, sizeof *report);
    report->subject.bytes = row->bytes + sizeof *report;
    report->body.bytes = report->subject.bytes + report->subject.size;
    size_t size = sizeof *report + report->subject.size + report->body.size;
    *row = (struct text){row->bytes + size, row->size - size};
    return true;
}
