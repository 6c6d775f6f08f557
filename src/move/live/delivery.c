#include "move/live/delivery.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "move/choice.h"
#include "move/live/left_out.h"
#include "move/report.h"
#include "move/sieve.h"

#define SCRIPT_BYTES (1024 * 1024) /* a larger portion takes several scripts */
#define DRAFT_KEY    OWN_PREFIX "draft"
#define WORD         text_from

struct delivery {
    struct following *following;
    size_t shard;
    struct sieve sieve;    /* keeps the keys that are not left out */
    struct portion sifted; /* takes the place of pieces that cannot be sent as they are */
    struct words words;    /* of the piece that was read last */

    /* These fields describe the last failure. */
    struct setback {
        bool is_undone;   /* the target is as before, so other scripts may follow */
        bool is_too_much; /* fewer pieces may succeed */
        bool is_lack;     /* the target will never take one piece, but can do without its keys */
        bool has_key;     /* the message names the key to blame */
        bool is_excluded; /* an --exclude has been added for that key */
    } refusal;
};

static struct source_command take_piece(struct delivery *delivery, const struct portion *portion, struct cut *at)
{
    portion_take(portion, at, &delivery->words);
    return (struct source_command){(uint64_t)at->database, delivery->words.list, delivery->words.count};
}

/* ---- Refusals ---- */

static struct setback blame(const struct delivery *delivery, const struct source_command *piece, bool is_lack)
{
    struct used_key key;
    bool has_key = piece != NULL && sieve_find_changed(&delivery->sieve, piece, &key) > 0;
    return (struct setback){.is_undone = true,
                            .is_lack = is_lack && has_key,
                            .has_key = has_key,
                            .is_excluded = has_key && !choice_takes_name(delivery->following->plan, key.name)};
}

/* Raises the target's error. piece: the one to blame; NULL: it is not known. */
static bool refuse(struct delivery *delivery, const struct source_command *piece, struct text error)
{
    struct following *following = delivery->following;
    char name[REPORT_NAME_MAX] = "", about[2 * REPORT_NAME_MAX] = "the source's commands";
    const char *lack = capacity_lack_in(error);
    struct used_key key;
    bool has_key = piece != NULL && sieve_find_changed(&delivery->sieve, piece, &key) > 0;
    if (has_key)
        report_name(key.database, key.name, name);
    if (piece != NULL)
        snprintf(about, sizeof about, "the source's %.*s%s%s%s%s", (int)piece->words[0].size,
                 (const char *)piece->words[0].bytes, has_key ? " of " : "", name, lack != NULL ? ", because " : "",
                 lack != NULL ? lack : "");
    remote_refuse(&following->target, about, error);
    if (error_is(following->err, &NETWORK_ERROR))
        return false;
    /* --leave-out passes over a database above 15 as a whole, but not over a key that is moved into one. */
    bool crosses = has_key && piece->database < DATABASE_COUNT && text_contains(error, "DB index");
    delivery->refusal = blame(delivery, piece, lack != NULL && !crosses);
    delivery->refusal.is_too_much = portion_was_too_much(error);
    following->target.failed = false;
    delivery->refusal.is_undone = following_has_turn(following);
    if (delivery->refusal.is_undone || following_has_come_to(following, "failed") || following->target.failed)
        return false;
    return following_lose_turn(following);
}

/* Ends the delivery after a failure. Unless a new attempt can help, the message says how to go on. */
static bool give_up(struct delivery *delivery)
{
    struct following *following = delivery->following;
    const struct setback *refusal = &delivery->refusal;
    if (error_is(following->err, &NETWORK_ERROR))
        return false;
    if (refusal->is_undone && refusal->is_lack && !following->plan->leaves_out)
        return following_stop(following, "Use --leave-out to continue without that key");
    return following_stop(following, refusal->is_undone && refusal->has_key ? FOLLOWING_EXCLUDE_ADVICE : NULL);
}

/* ---- One script ---- */

static bool refuse_script(struct delivery *delivery, const struct portion *portion, struct cut from, struct cut to,
                          struct text error)
{
    if (!portion_blame(portion, &from, to, &error))
        return refuse(delivery, NULL, error);
    struct source_command piece = take_piece(delivery, portion, &from);
    return refuse(delivery, &piece, error);
}

/* Sends the pieces between two cuts as one script, which moves the shard on to a place. */
static bool run_script(struct delivery *delivery, const struct portion *portion, struct cut from, struct cut to,
                       struct place place)
{
    struct following *following = delivery->following;
    struct bookmark *bookmark = &following->bookmark;
    const struct place before = bookmark->places[delivery->shard];
    bookmark->places[delivery->shard] = place;
    const char *after = bookmark_format(bookmark, &following->formatted);
    bookmark->places[delivery->shard] = before;
    for (bool is_repeated = false;; is_repeated = true) {
        struct answer answer = portion_apply(portion, from, to, &following->target, bookmark->text, after);
        if (answer.type == '-')
            refuse_script(delivery, portion, from, to, answer.text);
        else if (answer.number == 1 || (is_repeated && following_has_come_to(following, after)))
            break;
        else if (!following->target.failed)
            return following_lose_turn(following);
        if (!following_reconnect(following))
            return false;
    }
    bookmark->places[delivery->shard] = place;
    bookmark_set_text(bookmark, text_from(after));
    following->has_begun = following->has_seen_progress = true;
    return true;
}

static bool run_sifted(struct delivery *delivery, struct place place)
{
    return run_script(delivery, &delivery->sifted, (struct cut){.at = 0}, portion_end(&delivery->sifted), place);
}

/* ---- A command that is too long for a script ---- */

/* Takes the answers to MULTI, its commands and EXEC. Keeps the first error, and returns the last element of all. */
static struct answer take_transaction(struct remote *target, int64_t count, struct mailraft_buffer *error)
{
    struct answer answer = {.type = 0};
    for (int64_t left = count + 2; left > 0 && !target->failed; left--) {
        answer = remote_take(target);
        left += answer.type == '*' && answer.number > 0 ? answer.number : 0;
        if (answer.type == '-' && error->size == 0)
            mailraft_buffer_put(error, answer.text.bytes, answer.text.size);
    }
    return answer;
}

/* Asks to run a piece on a copy of the key that it changes. Returns the number of commands in the transaction. */
static int64_t put_draft(struct remote *target, const struct source_command *piece, struct text key, struct text mark)
{
    struct text *word = piece->words;
    while (word->bytes != key.bytes)
        word++;
    remote_say(target, "MULTI");
    remote_put(target, (struct text[]){WORD("SET"), WORD(BOOKMARK_KEY), mark}, 3);
    remote_say(target, "SELECT %" PRIu64, piece->database);
    remote_say(target, "DEL " DRAFT_KEY);
    remote_put(target, (struct text[]){WORD("COPY"), key, WORD(DRAFT_KEY)}, 3);
    *word = WORD(DRAFT_KEY);
    remote_put(target, piece->words, piece->count);
    *word = key;
    remote_say(target, "EXISTS " DRAFT_KEY);
    remote_say(target, "EXEC");
    return 6;
}

static bool refuse_draft(struct delivery *delivery, const struct source_command *piece, struct text error)
{
    struct following *following = delivery->following;
    const char *mark = following->bookmark.text;
    portion_put(&delivery->sifted, (int64_t)piece->database, (struct text[]){WORD("DEL"), WORD(DRAFT_KEY)}, 2);
    portion_apply(&delivery->sifted, (struct cut){.at = 0}, portion_end(&delivery->sifted), &following->target, mark,
                  mark);
    return refuse(delivery, piece, error);
}

/* A transaction is not undone if a command fails, and its answer can be lost. So it only makes a *draft* of the key,
 * which can be made again. It also signs the bookmark, so the script that renames the draft knows whose it is. */
static bool make_draft(struct delivery *delivery, const struct source_command *piece, struct text key)
{
    struct following *following = delivery->following;
    struct remote *target = &following->target;
    remote_say(target, "SELECT 0");
    remote_say(target, "WATCH " BOOKMARK_KEY);
    remote_expect(target);
    remote_expect(target);
    if (!following_check_turn(following))
        return false;
    struct mailraft_buffer error = {.bytes = NULL};
    struct text mark = text_from(bookmark_sign(&following->bookmark, clock_wall_us(), &following->formatted));
    struct answer exists = take_transaction(target, put_draft(target, piece, key, mark), &error);
    if (following_has_come_to(following, (const char *)mark.bytes))
        bookmark_set_text(&following->bookmark, mark);
    bool good = !target->failed && (error.size == 0 || refuse_draft(delivery, piece, text_from_buffer(&error)));
    buffer_fini(&error);
    if (!good || exists.type != ':')
        return good && following_lose_turn(following);
    if (exists.number > 0)
        portion_put(&delivery->sifted, (int64_t)piece->database, (struct text[]){WORD("RENAME"), WORD(DRAFT_KEY), key},
                    3);
    else
        portion_put(&delivery->sifted, (int64_t)piece->database, (struct text[]){WORD("DEL"), key}, 2);
    return true;
}

/* ---- Keys that are left out ---- */

static bool is_kept(const void *left_out, uint64_t database, struct text name)
{
    return !names_have(left_out, database, name);
}

static enum sifting sift(struct delivery *delivery, struct source_command *piece)
{
    struct sieve *sieve = &delivery->sieve;
    struct mailraft_error *err = delivery->following->err;
    enum sifting sifting = names_count(sieve->context) == 0 ? SIFTING_KEEPS : sieve_sift(sieve, piece, err);
    if (sifting == SIFTING_FAILS) {
        error_prefix(err, "Couldn't replicate the source's %.*s, because some keys are excluded from the copy",
                     (int)piece->words[0].size, (const char *)piece->words[0].bytes);
        delivery->refusal = blame(delivery, piece, false);
    }
    return sifting;
}

/* Adds what the target gets for a piece to `sifted`. is_alone: the script has no other piece. */
static bool add_sifted(struct delivery *delivery, struct source_command piece, bool is_alone)
{
    enum sifting sifting = sift(delivery, &piece);
    struct used_key key;
    char name[REPORT_NAME_MAX];
    if (sifting != SIFTING_KEEPS)
        return sifting == SIFTING_DROPS;
    if (portion_is_unreadable(piece.words, piece.count)) {
        delivery->refusal = blame(delivery, &piece, true);
        return error_raise(delivery->following->err, &SERVER_ERROR,
                           "Couldn't replicate the source's RESTORE of %s: %.*s",
                           report_name(piece.database, piece.words[1], name), (int)piece.words[3].size,
                           (const char *)piece.words[3].bytes);
    }
    if (piece.count <= PORTION_WORDS_MAX || sieve_find_changed(NULL, &piece, &key) != 1) {
        portion_put(&delivery->sifted, (int64_t)piece.database, piece.words, piece.count);
        return true;
    }
    if (is_alone)
        return make_draft(delivery, &piece, key.name);
    delivery->refusal = (struct setback){.is_undone = true, .is_too_much = true};
    return false;
}

static void leave_out_key(void *context, struct used_key key)
{
    struct delivery *delivery = context;
    struct names *left_out = &delivery->following->left_out;
    if (!key.is_changed || names_have(left_out, key.database, key.name))
        return;
    left_out_add(left_out, &delivery->sifted, key.database, key.name);
    report_key("Left out", &(struct rdb_key){.database = key.database, .name = key.name});
}

/* Passes a piece that was refused, by leaving out the keys that it changes. */
static bool leave_out(struct delivery *delivery, struct cut at, struct place place)
{
    report_line("%s", delivery->following->err->message);
    struct source_command piece = take_piece(delivery, &delivery->following->portion, &at);
    delivery->refusal = (struct setback){.is_undone = false};
    portion_clear(&delivery->sifted);
    sieve_visit_keys(&piece, leave_out_key, delivery);
    return run_sifted(delivery, place);
}

/* ---- Pieces and units ---- */

static bool apply_pieces(struct delivery *delivery, struct cut from, struct cut to, struct place place)
{
    const struct portion *portion = &delivery->following->portion;
    delivery->refusal = (struct setback){.is_undone = false};
    if (!portion->has_odd_pieces && names_count(&delivery->following->left_out) == 0)
        return run_script(delivery, portion, from, to, place);
    portion_clear(&delivery->sifted);
    for (struct cut at = from; at.at < to.at;) {
        struct source_command piece = take_piece(delivery, portion, &at);
        if (!add_sifted(delivery, piece, at.pieces == from.pieces + 1 && at.at == to.at))
            return false;
    }
    return run_sifted(delivery, place);
}

static struct place place_at(const struct delivery *delivery, const struct point *point, int64_t done)
{
    struct place place = delivery->following->bookmark.places[delivery->shard];
    place.offset = point->offset;
    place.database = point->database;
    place.done = done;
    return place;
}

/* Applies the unit behind a point, in as many scripts as it needs. */
static bool apply_unit(struct delivery *delivery, const struct point *begin)
{
    struct following *following = delivery->following;
    const struct portion *portion = &following->portion;
    const struct setback *refusal = &delivery->refusal;
    const struct cut end = begin[1].cut;
    struct cut from = portion_cut(portion, begin->cut, end, SIZE_MAX, following->bookmark.places[delivery->shard].done);
    for (size_t bytes_max = SCRIPT_BYTES;;) {
        struct cut to = portion_cut(portion, from, end, bytes_max, INT64_MAX);
        struct place place = to.at < end.at ? place_at(delivery, begin, to.pieces) : place_at(delivery, begin + 1, 0);
        bool good = apply_pieces(delivery, from, to, place), is_single = to.pieces - from.pieces <= 1;
        bool leaves_out =
            refusal->is_undone && (refusal->is_excluded || (refusal->is_lack && following->plan->leaves_out));
        if (!good && !is_single && (leaves_out || (refusal->is_undone && refusal->is_too_much))) {
            bytes_max = (to.at - from.at) / 2;
            continue;
        }
        if (!good && !(leaves_out && leave_out(delivery, from, place)))
            return false;
        if (to.at == end.at)
            return true;
        from = to;
        bytes_max = is_single ? SCRIPT_BYTES : bytes_max;
        following_keep_alive(following);
    }
}

static bool apply_units(struct delivery *delivery, const struct point *points, size_t count)
{
    const struct place *place = &delivery->following->bookmark.places[delivery->shard];
    for (size_t step = place->done != 0 ? 1 : count; count > 0; following_keep_alive(delivery->following)) {
        step = step < count ? step : count;
        while (step > 1 && points[step].cut.at - points->cut.at > SCRIPT_BYTES)
            step /= 2;
        if (step == 1 ? apply_unit(delivery, points)
                      : apply_pieces(delivery, points->cut, points[step].cut, place_at(delivery, points + step, 0))) {
            points += step;
            count -= step;
            step *= 2;
        } else if (step > 1 && delivery->refusal.is_undone) {
            step /= 2;
        } else {
            return give_up(delivery);
        }
    }
    return true;
}

bool delivery_apply(struct following *following, size_t shard, const struct point *points, size_t unit_count)
{
    struct delivery delivery = {
        .following = following, .shard = shard, .sieve = {.keeps = is_kept, .context = &following->left_out}};
    bool good = apply_units(&delivery, points, unit_count);
    portion_fini(&delivery.sifted);
    words_fini(&delivery.words);
    return good;
}
