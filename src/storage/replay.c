#include "storage/replay.h"

#include <string.h>

#include "base/memory.h"

void replay_fini(struct replay *replay)
{
    entry_drop(replay->remnant_config);
    replay->remnant_config = NULL;
    remnant_fini(&replay->copies);
}

static struct entry_id entry_before(const struct frame_head *head)
{
    return (struct entry_id){head->first - 1, head->term_before};
}

/* Returns the entry that the log ended with after a frame was written. */
static struct entry_id end_of(const struct frame_head *head, const struct batch *entries)
{
    const struct entry *last = entries->count > 0 ? entries->list[entries->count - 1] : NULL;
    return last != NULL ? (struct entry_id){last->index, last->term} : entry_before(head);
}

static void add_run(struct catalog *catalog, const struct frame_head *head, struct run place)
{
    place.first = head->first;
    place.last = head->first + head->count - 1;
    if (head->count > 0)
        catalog_add(catalog, &place);
}

/* ---- The log ---- */

/* Removes the entries behind `last`. */
static void cut_log(struct storage_opened *opened, raft_index last)
{
    if (last < opened->terms.last_index)
        catalog_cut(&opened->catalog, last);
    terms_cut(&opened->terms, last);
    while (opened->config_count > 0 && opened->configs[opened->config_count - 1]->index > last)
        entry_drop(opened->configs[--opened->config_count]);
}

/* Removes all entries. The log goes on behind this one. */
static void begin_anew(struct storage_opened *opened, struct entry_id base)
{
    while (opened->config_count > 0)
        entry_drop(opened->configs[--opened->config_count]);
    catalog_fini(&opened->catalog);
    terms_begin(&opened->terms, base.index, base.term);
}

static void add_entry(struct storage_opened *opened, struct entry *entry)
{
    terms_add(&opened->terms, entry->index, entry->term);
    terms_note_time(&opened->terms, entry->time_us);
    if (entry_wall_offset(entry, &opened->wall_offset_us))
        opened->wall_offset_index = entry->index;
    if (entry->kind != ENTRY_CONFIG)
        return;
    opened->configs = memory_resize(opened->configs, (opened->config_count + 1) * sizeof(struct entry *));
    opened->configs[opened->config_count++] = entry_hold(entry);
}

/* A node with a debt writes entries again that it had. The remnant keeps those that such a frame cuts off. */
static void add_to_log(struct storage_opened *opened, const struct frame_head *head, const struct batch *entries,
                       struct run place)
{
    bool has_debt = head->debt.index > 0, has_previous = terms_have(&opened->terms, entry_before(head));
    if (has_debt && (!has_previous || head->first <= opened->terms.last_index))
        remnant_keep(&opened->remnant, &opened->terms, &opened->catalog, opened->terms.base_index + 1,
                     opened->terms.last_index);
    if (!has_previous)
        begin_anew(opened, entry_before(head));
    cut_log(opened, head->first - 1);
    for (size_t i = 0; i < entries->count; i++)
        add_entry(opened, entries->list[i]);
    add_run(&opened->catalog, head, place);
    if (!has_debt || !entry_id_is_behind(terms_end(&opened->terms), terms_end(&opened->remnant.terms)))
        remnant_fini(&opened->remnant);
    opened->standing.commit_index = head->commit_index;
}

/* ---- Copies ---- */

static void use_copies(struct replay *replay)
{
    remnant_mend(&replay->opened->remnant, &replay->copies);
    remnant_fini(&replay->copies);
}

/* Collects the entries of consecutive frames, because only a later one may show that they belong to the remnant. */
static void add_copies(struct replay *replay, const struct frame_head *head, const struct batch *entries,
                       struct run place)
{
    struct remnant *copies = &replay->copies;
    if (!copies->exists || copies->terms.last_index != head->first - 1 ||
        terms_last(&copies->terms) != head->term_before) {
        use_copies(replay);
        copies->exists = true;
        terms_begin(&copies->terms, head->first - 1, head->term_before);
    }
    for (size_t i = 0; i < entries->count; i++)
        terms_add(&copies->terms, entries->list[i]->index, entries->list[i]->term);
    add_run(&copies->catalog, head, place);
}

/* ---- The remnant ---- */

/* Removes the entries of the log that the frames in a hole have replaced. No later frame joins the log's last run. */
static void cut_replaced(struct storage_opened *opened)
{
    const struct terms *right = &opened->remnant.terms;
    raft_index last = opened->terms.last_index;
    while (last > opened->terms.base_index && last >= right->base_index &&
           terms_at(&opened->terms, last) != terms_at(right, last))
        last--;
    cut_log(opened, last);
    catalog_cut(&opened->catalog, last);
}

/* If the frame was written to pay an earlier debt, the remnant may reach further already. Then it keeps its end. */
static void add_to_remnant(struct replay *replay, const struct frame_head *head, const struct batch *entries,
                           struct run place, struct run gap)
{
    struct storage_opened *opened = replay->opened;
    struct remnant *remnant = &opened->remnant;
    replay_owe(replay, end_of(head, entries));
    remnant_begin(remnant, &opened->terms, &opened->catalog);
    if (head->debt.index > 0 && entry_id_is_behind(end_of(head, entries), terms_end(&remnant->terms))) {
        add_copies(replay, head, entries, place);
        return;
    }
    remnant_bridge(remnant, entry_before(head), head->earlier, gap);
    use_copies(replay);
    for (size_t i = 0; i < entries->count; i++) {
        terms_add(&remnant->terms, entries->list[i]->index, entries->list[i]->term);
        if (entries->list[i]->kind != ENTRY_CONFIG)
            continue;
        entry_drop(replay->remnant_config);
        replay->remnant_config = entry_hold(entries->list[i]);
    }
    add_run(&remnant->catalog, head, place);
    remnant_note_commit(remnant, head->commit_index);
    cut_replaced(opened);
}

/* ---- Both ---- */

void replay_frame(struct replay *replay, const struct frame_head *head, const struct batch *entries, struct run place,
                  struct run gap)
{
    raft_index snapshot_index = replay->snapshot != NULL ? replay->snapshot->index : 0;
    replay->opened->standing.debt = head->debt;
    if (replay->heals && !terms_have(&replay->opened->terms, entry_before(head)) && head->first - 1 > snapshot_index) {
        add_to_remnant(replay, head, entries, place, gap);
        return;
    }
    use_copies(replay);
    add_to_log(replay->opened, head, entries, place);
}

/* Puts the newest CONFIG entry of the snapshot before those of the log, unless the log has it. */
static void add_config(struct storage_opened *opened, struct entry *config)
{
    if (opened->config_count > 0 && opened->configs[0]->index <= config->index)
        return;
    opened->configs = memory_resize(opened->configs, (opened->config_count + 1) * sizeof(struct entry *));
    memmove(opened->configs + 1, opened->configs, opened->config_count++ * sizeof(struct entry *));
    opened->configs[0] = entry_hold(config);
}

void replay_finish(struct replay *replay)
{
    const struct snapshot *snapshot = replay->snapshot;
    use_copies(replay);
    if (snapshot == NULL)
        return;
    struct entry_id last = {snapshot->index, snapshot->term};
    if (!terms_have(&replay->opened->terms, last))
        begin_anew(replay->opened, last);
    add_config(replay->opened, snapshot->config);
}

void replay_owe(struct replay *replay, struct entry_id last)
{
    if (entry_id_is_behind(replay->opened->standing.debt, last))
        replay->opened->standing.debt = last;
}

const struct entry *replay_newest_config(const struct replay *replay)
{
    const struct storage_opened *opened = replay->opened;
    const struct entry *config = opened->config_count > 0 ? opened->configs[opened->config_count - 1] : NULL;
    const struct entry *behind = replay->remnant_config;
    return behind != NULL && (config == NULL || behind->index > config->index) ? behind : config;
}
