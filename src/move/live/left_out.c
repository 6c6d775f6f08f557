#include "move/live/left_out.h"

#include <inttypes.h>

#include "move/report.h"
#include "resp/number.h"

static bool take_record(struct names *left_out, struct text *rest)
{
    int64_t database, size;
    if (!number_read(text_take_until(rest, ' '), &database) || !number_read(text_take_until(rest, ' '), &size) ||
        (uint64_t)size >= rest->size)
        return false;
    names_add(left_out, (uint64_t)database, (struct text){rest->bytes, (size_t)size});
    *rest = text_behind(*rest, (size_t)size + 1);
    return true;
}

void left_out_read(struct names *left_out, struct remote *target)
{
    remote_say(target, "GET " LEFT_OUT_KEY);
    for (struct text rest = remote_expect(target).text; rest.size > 0 && !target->failed;)
        if (!take_record(left_out, &rest))
            target->failed =
                !error_raise(target->err, &DAMAGED_ERROR, "The key " LEFT_OUT_KEY " on %s is corrupt", target->name);
}

void left_out_add(struct names *left_out, struct portion *portion, uint64_t database, struct text name)
{
    struct mailraft_buffer record = {.bytes = NULL};
    buffer_print(&record, "%" PRIu64 " %zu ", database, name.size);
    mailraft_buffer_put(&record, name.bytes, name.size);
    mailraft_buffer_put(&record, "\n", 1);
    portion_put(portion, 0, (struct text[]){text_from("APPEND"), text_from(LEFT_OUT_KEY), text_from_buffer(&record)},
                3);
    portion_put(portion, (int64_t)database, (struct text[]){text_from("DEL"), name}, 2);
    names_add(left_out, database, name);
    buffer_fini(&record);
}

void left_out_report(const struct names *left_out)
{
    struct tree_reader reader = {.tree = &left_out->tree};
    for (size_t i = 0; i < names_count(left_out); i++) {
        struct item item = tree_read(&reader, i);
        report_key("Left out", &(struct rdb_key){.database = item.order, .name = item.name});
    }
}
