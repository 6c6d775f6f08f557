#include "move/live/bookmark.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "resp/number.h"

#define PLACE_WORDS 3

void bookmark_read(struct bookmark *bookmark, struct remote *target)
{
    remote_say(target, "SELECT 0");
    remote_say(target, "GET " BOOKMARK_KEY);
    remote_expect(target);
    bookmark_parse(bookmark, remote_expect(target).text);
}

static bool take_place(struct text *rest, struct place *place)
{
    struct text history = text_take_until(rest, ' '), offset = text_take_until(rest, ' ');
    struct text done = text_take_until(rest, ' '), database = text_take_until(&done, '+');
    *place = (struct place){.done = 0};
    if (history.size != sizeof place->history - 1)
        return false;
    memcpy(place->history, history.bytes, history.size);
    return number_read(offset, &place->offset) && number_read(database, &place->database) &&
           (done.size == 0 || number_read(done, &place->done));
}

static struct evictions read_evictions(char *text)
{
    struct evictions evictions = {.count = strtoll(text, &text, 10)};
    if (*text == ',')
        evictions.moved = (uint32_t)strtoul(text + 1, &text, 10);
    while (*text == ',') {
        size_t database = strtoul(text + 1, &text, 10) % DATABASE_COUNT;
        evictions.caches |= 1u << database;
        evictions.counts[database] = *text == '=' ? strtoll(text + 1, &text, 10) : 0;
    }
    return evictions;
}

static void put_evictions(const struct evictions *evictions, struct mailraft_buffer *out)
{
    buffer_print(out, "/%" PRId64, evictions->count);
    if (evictions->caches != 0)
        buffer_print(out, ",%" PRIu32, evictions->moved);
    for (int i = 0; i < DATABASE_COUNT; i++)
        if ((evictions->caches >> i & 1) != 0)
            buffer_print(out, ",%d=%" PRId64, i, evictions->counts[i]);
}

void bookmark_parse(struct bookmark *bookmark, struct text text)
{
    size_t spaces = 0;
    bookmark_set_text(bookmark, text);
    for (size_t i = 0; i < text.size; i++)
        spaces += text.bytes[i] == ' ';
    bookmark->count = spaces / PLACE_WORDS;
    bookmark->places = memory_resize(bookmark->places, (bookmark->count + 1) * sizeof *bookmark->places);
    struct text rest = text_from(bookmark->text);
    for (size_t i = 0; i < bookmark->count; i++)
        if (!take_place(&rest, &bookmark->places[i]))
            bookmark->count = 0;
    char *sums = bookmark->text + strlen(bookmark->text) - rest.size;
    const char *layout = strchr(sums, '@');
    bookmark->layout = bookmark->count > 1 ? strtoull(sums, &sums, 16)
                       : layout != NULL    ? strtoull(layout + 1, NULL, 16)
                                           : 0;
    bookmark->choice = strtoull(sums, &sums, 16);
    bookmark->evictions = *sums == '/' ? read_evictions(sums + 1) : (struct evictions){.count = -1};
}

void bookmark_set_text(struct bookmark *bookmark, struct text text)
{
    bookmark->text = memory_resize(bookmark->text, text.size + 1);
    if (text.size > 0)
        memcpy(bookmark->text, text.bytes, text.size);
    bookmark->text[text.size] = '\0';
}

const char *bookmark_format(const struct bookmark *bookmark, struct mailraft_buffer *out)
{
    buffer_clear(out);
    for (const struct place *place = bookmark->places; place < bookmark->places + bookmark->count; place++) {
        buffer_print(out, "%s %" PRId64 " %" PRId64, place->history, place->offset, place->database);
        if (place->done != 0)
            buffer_print(out, "+%" PRId64, place->done);
        mailraft_buffer_put(out, " ", 1);
    }
    if (bookmark->count > 1)
        buffer_print(out, "%" PRIx64 " ", bookmark->layout);
    buffer_print(out, "%" PRIx64, bookmark->choice);
    if (bookmark->evictions.count >= 0)
        put_evictions(&bookmark->evictions, out);
    if (bookmark->count == 1 && bookmark->layout != 0)
        buffer_print(out, "@%" PRIx64, bookmark->layout);
    mailraft_buffer_put(out, "", 1);
    return (const char *)out->bytes;
}

const char *bookmark_sign(const struct bookmark *bookmark, int64_t signature, struct mailraft_buffer *out)
{
    out->size = strlen(bookmark_format(bookmark, out));
    buffer_print(out, "~%" PRId64, signature);
    mailraft_buffer_put(out, "", 1);
    return (const char *)out->bytes;
}

bool bookmark_fits(const struct bookmark *bookmark, size_t count, uint64_t layout)
{
    return bookmark->count == count && (bookmark->layout == layout || bookmark->layout == 0 || layout == 0);
}

bool bookmark_is(const struct bookmark *bookmark, const char *text)
{
    return strcmp(bookmark->text, text) == 0;
}

bool bookmark_is_within_command(const struct bookmark *bookmark)
{
    for (size_t i = 0; i < bookmark->count; i++)
        if (bookmark->places[i].done != 0)
            return true;
    return false;
}

void bookmark_fini(struct bookmark *bookmark)
{
    memory_free(bookmark->text);
    memory_free(bookmark->places);
    *bookmark = (struct bookmark){.count = 0};
}
