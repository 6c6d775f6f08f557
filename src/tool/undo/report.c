/* report.c - the output that both kinds of undo have. */
#include <inttypes.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/date.h"
#include "move/report.h"
#include "tool/undo/undo.h"

#define PROGRESS_EVERY_US 1000000

void undo_show_progress(struct undo *undo, const char *deed, uint64_t done, uint64_t total)
{
    if (clock_now_us() - undo->shown_us < PROGRESS_EVERY_US)
        return;
    undo->shown_us = clock_now_us();
    tool_progress("%s %" PRIu64 " of %" PRIu64, deed, done, total);
}

void undo_add_moment(struct json_object *object, struct rewind_moment moment)
{
    char time[DATE_TEXT_MAX];
    add_number(object, "index", moment.index);
    add_text(object, "time", date_format(moment.wall_us, DATE_MICROSECONDS, time));
}

/* JSON has no place for bytes that are not UTF-8. */
void undo_add_name(struct json_object *object, const char *field, const char *hex_field, struct text name)
{
    size_t at = 0;
    for (size_t length; at < name.size && bytes_get_utf8(name.bytes + at, name.size - at, &length) >= 0;)
        at += length;
    struct mailraft_buffer digits = {.bytes = NULL};
    for (size_t i = 0; at < name.size && i < name.size; i++)
        buffer_print(&digits, "%02x", name.bytes[i]);
    struct text shown = at < name.size ? (struct text){digits.bytes, digits.size} : name;
    json_object_object_add(
        object, at < name.size ? hex_field : field,
        json_object_new_string_len(shown.size > 0 ? (const char *)shown.bytes : "", (int)shown.size));
    buffer_fini(&digits);
}

void undo_report_key(struct undo *undo, const struct rdb_key *key, const char *change)
{
    char name[REPORT_NAME_MAX];
    tool_say(undo->tool, "%s was %s", report_name(key->database, key->name, name), change);
    if (!undo->tool->json)
        return;
    struct json_object *item = add_item(undo->changed);
    if (key->database != RDB_LIBRARIES)
        add_number(item, "db", key->database);
    undo_add_name(item, "key", "key_hex", key->name);
    add_text(item, "change", change);
}

void undo_warn_of_scripts(struct undo *undo)
{
    tool_say(undo->tool, "Warning: if a script has deleted one of these keys while it was absent, the history may not "
                         "show that, and the key comes back.");
}

void undo_report_result(struct undo *undo, struct undo_result result)
{
    add_number(undo->tool->result, "restored", result.restored);
    add_number(undo->tool->result, "kept", result.kept);
    tool_say(undo->tool, "Done: restored=%" PRIu64 " kept=%" PRIu64, result.restored, result.kept);
}

/* Keys that keep a newer value need attention, unless the user has chosen that: with --keep, or by reading the plan. */
int undo_status(struct undo *undo, struct undo_result result, const char *accident, const char *advice)
{
    if ((result.has_asked ? result.overtaken : result.kept) == 0 || tool_flag(undo->tool, "keep"))
        return TOOL_DONE;
    if (undo->replaces)
        return tool_fail(undo->tool, TOOL_ATTENTION,
                         "%" PRIu64 " of the keys were written while undo was running, and were not restored",
                         result.kept);
    return tool_fail(undo->tool, TOOL_ATTENTION,
                     "%" PRIu64 " of the keys changed after %s and were not restored. Use --keep to accept that, or "
                     "--replace to overwrite them with their old values%s",
                     result.kept, accident, advice);
}
