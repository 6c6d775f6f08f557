#include "move/live/cluster_nodes.h"

#include <string.h>

#include "base/bytes.h"
#include "resp/number.h"

static uint64_t number_of(struct text digits)
{
    int64_t number;
    return number_read(digits, &number) ? (uint64_t)number : 0;
}

struct node_line cluster_take_line(struct text *lines)
{
    struct text rest = text_take_until(lines, '\n'), words[8];
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        words[i] = text_take_until(&rest, ' ');
    struct text ranges = text_take_until(&rest, '[');
    ranges.size -= ranges.size > 0 && ranges.bytes[ranges.size - 1] == ' ';
    return (struct node_line){words[0], words[1], words[2], words[3], number_of(words[6]), ranges, rest};
}

struct node_line cluster_own_line(struct text lines)
{
    while (lines.size > 0) {
        struct node_line line = cluster_take_line(&lines);
        if (text_contains(line.flags, "myself"))
            return line;
    }
    return (struct node_line){.epoch = 0};
}

bool cluster_read_address(const struct node_line *line, bool wants_name, struct address *address)
{
    struct text place = line->place, numbers = text_take_until(&place, ','), name = text_take_until(&place, ',');
    struct text host = text_take_until(&numbers, '@');
    const uint8_t *colon = host.size > 0 ? memrchr(host.bytes, ':', host.size) : NULL;
    if (colon == NULL)
        return false;
    struct text port = text_behind(host, (size_t)(colon + 1 - host.bytes));
    host.size -= port.size + 1;
    return remote_read_address(name.size > 0 && wants_name ? name : host, port, address);
}

/* ---- Slots ---- */

static bool has_slot(const struct slot_set *set, uint64_t slot)
{
    return (set->bits[slot / 8] >> slot % 8 & 1) != 0;
}

static void add_slots(struct slot_set *set, struct text ranges, const struct slot_set *except)
{
    while (ranges.size > 0) {
        struct text last = text_take_until(&ranges, ' '), first = text_take_until(&last, '-');
        uint64_t end = number_of(last.size > 0 ? last : first);
        for (uint64_t slot = number_of(first); slot <= end && slot < SLOT_COUNT; slot++)
            if (!has_slot(set, slot) && !has_slot(except, slot)) {
                set->bits[slot / 8] |= (uint8_t)(1 << slot % 8);
                set->count++;
            }
    }
}

void slot_set_add(struct slot_set *set, struct text ranges)
{
    add_slots(set, ranges, set);
}

bool slot_set_has_key(const struct slot_set *set, struct text key)
{
    return set != NULL && set->count > 0 && has_slot(set, key_slot(key));
}

void cluster_read_view(struct text lines, struct slot_view *view)
{
    struct node_line own = cluster_own_line(lines);
    struct text primary = text_contains(own.flags, "master") ? own.id : own.primary;
    memset(view, 0, sizeof *view);
    while (own.moves.size > 0) { /* [SLOT-<-ID] is imported, and [SLOT->-ID] is migrated */
        struct text move = text_take_until(&own.moves, '['), slot = text_take_until(&move, '-');
        if (text_begins(move, "<"))
            slot_set_add(&view->importing, slot);
    }
    while (lines.size > 0) {
        struct node_line line = cluster_take_line(&lines);
        if (text_equals(line.id, primary))
            view->owned = bytes_checksum(line.ranges.bytes, line.ranges.size);
        else if (text_contains(line.flags, "master"))
            add_slots(&view->foreign, line.ranges, &view->importing);
    }
}
