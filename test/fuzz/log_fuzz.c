/* log_fuzz.c - reads the log's files like a start does (storage/recovery.h, storage/segment.h).
 *
 * Damaged logs: the target writes a log and damages it. Then the recovery must return what was written, up to the last
 *               frame before the damage, or refuse the log and leave the files alone. It must never refuse damage that
 *               looks like an unfinished write.
 * Aligned logs: from some frame on, the frames are aligned. With other members, such a log must be accepted in spite of
 *               holes. Its debt must cover what it lacks, and only entries that were written may be salvaged.
 * Forged logs:  all checksums are valid, but nobody has written these frames. If the recovery accepts such a log, the
 *               log must follow all rules.
 * Afterwards:   an accepted log must be the same when it is read again, and new entries can be appended.
 *
 * Input: u8 flags, u8 how many frames, and with ALIGNED u8 how many of them are packed; for each frame u8 how many
 *        entries, and the arguments of take_write() or take_frame(). Then damage: u8 kind, and the arguments of
 *        damage_one(). */
#include "fuzz.h"

#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/memory.h"
#include "memory_disk.h"
#include "storage/appender.h"
#include "storage/log_reader.h"

#define DATA_DIR      "/data"
#define PACKED_BYTES  (SEGMENT_DATA_OFFSET + 8 * FRAME_BORDER) /* of a file, without the flag ALIGNED */
#define ALIGNED_BYTES (SEGMENT_DATA_OFFSET + 6 * DISK_PAGE)
#define FILES_MAX     8
#define FRAMES_MAX    24
#define ENTRIES_MAX   128
#define SALT          UINT64_C(0x1234567800000000) /* plus the number of the file */

enum { FORGED = 1, MADE_AHEAD = 2, HEADER = 4, ALIGNED = 8, ALONE = 16 /* no other member could heal the log */ };
enum damage { FLIP, TEAR, ZERO, SCRIBBLE, TRUNCATE, REMOVE, KINDS_OF_DAMAGE };

FUZZ_MARK(whole, "a log without damage");
FUZZ_MARK(cut, "a write in flight that is cut off");
FUZZ_MARK(cut_to_nothing, "the only write, which is cut off");
FUZZ_MARK(refused, "damage that is refused");
FUZZ_MARK(replaced, "entries that a later frame replaced");
FUZZ_MARK(in_files, "a log of several files");
FUZZ_MARK(configured, "an entry that says who belongs to the cluster");
FUZZ_MARK(promoted, "aligned frames behind packed ones");
FUZZ_MARK(owed, "a hole that leaves a debt");
FUZZ_MARK(unbounded, "a debt without a bound");
FUZZ_MARK(salvaged, "entries that are salvaged from a damaged frame");
FUZZ_MARK(forged, "frames that nobody has written, and that are read");
FUZZ_MARK(forged_refused, "the same, refused");

#define OURS {{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}} /* the data id of the folder */

/* ---- The expected contents ---- */

struct content { /* contents of a log; entry i + 1 is at i */
    size_t count;
    uint64_t checksums[ENTRIES_MAX + 1];
    raft_term terms[ENTRIES_MAX + 1];
};

struct written { /* a frame, and the contents of the log after it */
    struct run place;
    size_t bytes; /* of head and entries, which the checksums cover */
    struct content content;
};

static struct written frames[FRAMES_MAX + 1]; /* from 1; 0 stands for the empty log */
static size_t frame_count;
static uint64_t flags;
static size_t file_bytes;
static size_t packed_count; /* how many frames come before the first aligned one */
static bool is_one_block;   /* the damage hit at most one block, or cut one file short */
static uint64_t file_count;
static struct mailraft_buffer laid[FILES_MAX + 1], damaged[FILES_MAX + 1]; /* the files before and after the damage */

static void content_cut(struct content *content, raft_index first)
{
    if (content->count >= first)
        content->count = (size_t)first - 1;
}

static void content_add(struct content *content, const struct entry *entry)
{
    content_cut(content, entry->index);
    assert(content->count + 1 == entry->index);
    content->checksums[content->count] = entry_checksum(entry);
    content->terms[content->count++] = entry->term;
}

static struct entry_id content_end(const struct content *content)
{
    return (struct entry_id){content->count, content->count > 0 ? content->terms[content->count - 1] : 0};
}

static bool was_written(raft_index index, uint64_t checksum)
{
    for (size_t i = 1; i <= frame_count; i++)
        if (index <= frames[i].content.count && frames[i].content.checksums[index - 1] == checksum)
            return true;
    return false;
}

/* ---- Files ---- */

static const char *path_of(uint64_t file)
{
    static char path[DISK_PATH_MAX];

    return segment_path(DATA_DIR, file, path);
}

static struct segment_header header_of(uint64_t file)
{
    return (struct segment_header){.data_id = OURS, .number = file, .salt = SALT + file, .size = file_bytes};
}

static void put_file(uint64_t file, const struct segment_header *header)
{
    static uint8_t bytes[ALIGNED_BYTES];

    segment_header_encode(bytes, header);
    segment_header_encode(bytes + SEGMENT_HEADER_COPY, header);
    memory_disk_put(path_of(file), bytes, file_bytes);
}

static void make_file(uint64_t file)
{
    struct segment_header header = header_of(file);

    put_file(file, &header);
}

/* ---- Reading it ---- */

struct found {
    struct storage_opened *opened;
    struct tail tail;
};

static bool has_healers(const void *context, const struct entry *config)
{
    (void)context, (void)config;
    return (flags & ALONE) == 0;
}

static bool recover(struct found *found, struct mailraft_error *err)
{
    const struct recovery_settings settings = {.data_dir = DATA_DIR,
                                               .data_id = OURS,
                                               .cache_bytes = 2 * FILES_MAX * file_bytes,
                                               .healers = {.exist = has_healers}};

    *found = (struct found){.opened = memory_new(sizeof *found->opened)};
    found->opened->ballot.term =
        content_end(&frames[frame_count].content).term + 1; /* any node with frames has a term */
    return recovery_run(&settings, found->opened, &found->tail, err);
}

static void found_fini(struct found *found)
{
    disk_close(found->tail.file);
    terms_fini(&found->tail.terms);
    storage_opened_free(found->opened);
}

/* Checks that the results of the recovery agree with each other. */
static void take_content(const struct found *found, struct content *content)
{
    const struct storage_opened *opened = found->opened;
    size_t configs = 0;

    *content = (struct content){.count = 0};
    assert(found->tail.terms.last_index == opened->terms.last_index);
    for (size_t i = 0; opened->tail != NULL && i < opened->tail->count; i++) {
        const struct entry *entry = opened->tail->list[i];
        assert(entry->index == i + 1);
        assert(entry->term == terms_at(&opened->terms, entry->index));
        assert(i == 0 || entry->term >= opened->tail->list[i - 1]->term);
        assert(catalog_find(&opened->catalog, entry->index) != NULL);
        if (entry->kind == ENTRY_CONFIG) {
            assert(configs < opened->config_count && opened->configs[configs]->index == entry->index);
            configs++;
        }
        content_add(content, entry);
    }
    assert(content->count == opened->terms.last_index);
    assert(configs == opened->config_count);
    if (configs > 0)
        fuzz_reach(configured);
}

static void check_same(const struct content *one, const struct content *other)
{
    assert(one->count == other->count);
    assert(memcmp(one->checksums, other->checksums, one->count * sizeof *one->checksums) == 0);
}

/* ---- Writing ---- */

static void begin_next_file(struct appender *appender)
{
    struct mailraft_error err;

    make_file(appender->tail.header.number + 1);
    bool begun = appender_begin_file(appender, DATA_DIR, &err);
    assert(begun);
}

static void write_entries(struct appender *appender, struct entry **entries, size_t count, struct run *place)
{
    struct mailraft_error err;

    if (appender_count_fitting(appender, entries, count) < count)
        begin_next_file(appender);
    assert(appender_count_fitting(appender, entries, count) == count);
    bool good = appender_write(appender, entries, count, place, &err);
    assert(good);
}

static void write_witness(struct appender *appender, struct run *place)
{
    struct mailraft_error err;

    if (appender_is_full(appender))
        begin_next_file(appender);
    *place = (struct run){.file = appender->tail.header.number, .offset = appender->tail.offset};
    bool good = appender_write_witness(appender, &err);
    place->bytes = appender->tail.offset - place->offset;
    assert(good);
}

/* Writes a frame. Input: how many entries (0: a witness), u8 how many entries of the log they replace; for each entry
 * u8 its kind and term, u8 its size. */
static void take_write(struct fuzz_input *input, struct appender *appender)
{
    struct written *frame = &frames[frame_count + 1];
    const struct content *before = &frames[frame_count].content;
    struct entry *entries[4];
    size_t count = (size_t)fuzz_take(input, 1) % 5, back = count > 0 ? (size_t)fuzz_take(input, 1) % 8 : 0;
    raft_index first = before->count >= back ? before->count - back + 1 : before->count + 1;
    raft_term term = before->count > 0 ? before->terms[before->count - 1] : 1; /* the terms of a log never decrease */

    if (before->count + count > ENTRIES_MAX)
        return;
    frame->content = *before;
    if (frame_count == packed_count)
        appender_set_standing(appender, (struct log_standing){.is_aligned = true});
    const struct frame_head head = {.is_aligned = frame_count >= packed_count};
    frame->bytes = frame_head_bytes(&head);
    for (size_t i = 0; i < count; i++) {
        uint8_t kind = (uint8_t)fuzz_take(input, 1), payload[256 * 8];
        size_t size = (size_t)fuzz_take(input, 1) * (head.is_aligned ? 8 : 1);
        if (flags & ALIGNED) /* as in Raft: only a later term replaces entries */
            term += i == 0 && (kind / 4 % 4 == 0 || first <= before->count);
        else
            term += kind / 4 % 4 == 0;
        memset(payload, kind ^ (int)frame_count, sizeof payload);
        entries[i] = entry_new((enum entry_kind)(1 + kind % 4), term, first + i, 1000 + (int64_t)first, payload, size);
        frame->bytes += frame_mark_bytes(&head) + entries[i]->size;
        content_add(&frame->content, entries[i]);
    }
    if (count > 0)
        write_entries(appender, entries, count, &frame->place);
    else
        write_witness(appender, &frame->place);
    for (size_t i = 0; i < count; i++)
        entry_drop(entries[i]);
    if (first <= before->count)
        fuzz_reach(replaced);
    frame_count++;
}

static void write_log(struct fuzz_input *input, size_t count)
{
    struct tail tail = {.header = header_of(1), .offset = SEGMENT_DATA_OFFSET};
    struct appender appender;
    struct mailraft_error err;

    make_file(1);
    tail.file = disk_open(path_of(1), DISK_OPEN, &err);
    appender_open(&appender, &tail);
    for (size_t i = 0; i < count && appender.tail.header.number + 2 < FILES_MAX; i++)
        take_write(input, &appender);
    file_count = appender.tail.header.number;
    appender_close(&appender);
    if (file_count > 1)
        fuzz_reach(in_files);
    if (packed_count > 0 && packed_count < frame_count)
        fuzz_reach(promoted);
}

/* ---- Forging: the input decides the contents, and all checksums are valid ---- */

static int64_t take_offset(struct fuzz_input *input)
{
    return (int8_t)fuzz_take(input, 1);
}

struct forger {
    uint64_t file, offset;
    uint64_t number; /* of the last frame */
    raft_index last;
    raft_term term;
};

/* Forges what only an aligned frame says. Input, if it is wrong: how far five numbers are from the entry before. */
static void forge_standing(struct fuzz_input *input, struct frame_head *head, bool wrong)
{
    head->is_aligned = true;
    head->earlier = (struct entry_id){head->first - 1, head->term_before};
    if (!wrong)
        return;
    head->debt = head->earlier;
    head->commit_index = head->earlier.index + (uint64_t)take_offset(input);
    head->debt.index += (uint64_t)take_offset(input);
    head->debt.term += (uint64_t)take_offset(input);
    head->earlier.index += (uint64_t)take_offset(input);
    head->earlier.term += (uint64_t)take_offset(input);
}

/* Forges a frame. Input: u8 how many entries, and how far the head and each entry differ from correct ones. A quarter
 * of all are correct, so that others can follow them. */
static void take_frame(struct fuzz_input *input, struct forger *forger)
{
    uint8_t bytes[2 * DISK_PAGE] = {0};
    size_t shape = (size_t)fuzz_take(input, 1), count = shape % 5;
    bool wrong = shape / 64 > 0;
    struct frame_head head = {.salt = SALT + forger->file,
                              .number = forger->number + 1 + (uint64_t)(wrong ? take_offset(input) : 0),
                              .builds_on = forger->number + (uint64_t)(wrong ? take_offset(input) : 0),
                              .first = forger->last + 1 + (uint64_t)(wrong ? take_offset(input) : 0),
                              .term_before = forger->last > 0 ? forger->term : 0,
                              .count = (uint32_t)count};
    if (flags & ALIGNED)
        forge_standing(input, &head, wrong);
    uint8_t *body = bytes + frame_head_bytes(&head);
    for (size_t i = 0; i < count; i++) {
        struct entry *entry;
        size_t size = (size_t)fuzz_take(input, 1);
        forger->last = head.first + i + (uint64_t)(wrong ? take_offset(input) : 0);
        forger->term += (uint64_t)(wrong ? take_offset(input) : 0);
        if (forger->last == 0 || forger->last >= INT64_MAX || forger->term == 0 || forger->term >= INT64_MAX)
            return;
        entry = entry_new(ENTRY_COMMAND, forger->term, forger->last, 7, bytes, size);
        bytes_put_u64(body + head.length, head.salt); /* a packed entry overwrites the mark */
        head.length += (uint32_t)frame_mark_bytes(&head);
        memcpy(body + head.length, entry->bytes, entry->size);
        head.length += entry->size;
        entry_drop(entry);
    }
    head.count += (uint32_t)(wrong ? take_offset(input) : 0);
    head.body_checksum = bytes_checksum(body, head.length);
    frame_head_encode(bytes, &head);
    if (forger->offset + frame_size(&head) > file_bytes) {
        if (forger->file + 1 == FILES_MAX)
            return;
        make_file(++forger->file);
        forger->offset = SEGMENT_DATA_OFFSET;
        return;
    }
    memcpy(memory_disk_at(path_of(forger->file))->bytes + forger->offset, bytes, (size_t)frame_size(&head));
    forger->offset += frame_size(&head);
    forger->number = head.number;
}

/* Forges a log. With the flag HEADER, the input also decides the first file's header: u64 number, u64 size. */
static void forge_log(struct fuzz_input *input, size_t count, bool header)
{
    struct forger forger = {.file = 1, .offset = SEGMENT_DATA_OFFSET, .number = fuzz_take(input, 8), .term = 1};
    struct segment_header first = header_of(1);

    first.is_aligned = (flags & ALIGNED) != 0;
    if (header)
        first.number = fuzz_take(input, 1);
    if (header)
        first.size = fuzz_take(input, 2);
    put_file(1, &first);
    for (size_t i = 0; i < count; i++)
        take_frame(input, &forger);
    if (first.size < file_bytes)
        memory_disk_at(path_of(1))->size = (size_t)first.size;
    file_count = forger.file;
}

/* ---- Damage ---- */

static void keep_files(struct mailraft_buffer kept[FILES_MAX + 1])
{
    for (uint64_t file = 1; file <= FILES_MAX; file++) {
        const struct mailraft_buffer *bytes = memory_disk_at(path_of(file));
        buffer_clear(&kept[file]);
        if (bytes != NULL)
            mailraft_buffer_put(&kept[file], bytes->bytes, bytes->size);
    }
}

/* Replaces the sectors of a frame whose bits are set by zeros. */
static void tear(const struct written *frame, uint64_t sectors)
{
    struct mailraft_buffer *file = memory_disk_at(path_of(frame->place.file));
    uint64_t end = frame->place.offset + frame->bytes;

    for (uint64_t at = frame->place.offset; file != NULL && at < end; at += FRAME_BORDER) {
        if ((sectors & 1) != 0 && at + FRAME_BORDER <= file->size)
            memset(file->bytes + at, 0, FRAME_BORDER);
        sectors >>= 1;
    }
}

static void scribble(struct mailraft_buffer *file, size_t at, struct fuzz_input *input)
{
    size_t size = (size_t)fuzz_take(input, 1);
    const uint8_t *bytes = fuzz_take_bytes(input, &size);

    if (at + size <= file->size && size > 0)
        memcpy(file->bytes + at, bytes, size);
}

/* Input: u8 which frame or file; u16 the place in it, if one is needed. */
static void damage_one(struct fuzz_input *input, bool is_first)
{
    struct mailraft_error err;
    enum damage kind = (enum damage)(fuzz_take(input, 1) % KINDS_OF_DAMAGE);
    size_t which = (size_t)fuzz_take(input, 1);
    const struct written *frame = frame_count > 0 ? &frames[frame_count - which % frame_count] : NULL;
    uint64_t number = 1 + which % file_count;
    struct mailraft_buffer *file = memory_disk_at(path_of(number));
    size_t at = (size_t)fuzz_take(input, 2) % file_bytes;

    is_one_block = is_first && (kind == FLIP || kind == TRUNCATE);
    if (kind == TEAR || kind == ZERO) {
        if (frame != NULL)
            tear(frame, kind == TEAR ? at : UINT64_MAX);
        return;
    }
    if (file == NULL)
        return;
    if (kind == FLIP && at < file->size)
        file->bytes[at] ^= (uint8_t)fuzz_take(input, 1);
    else if (kind == SCRIBBLE)
        scribble(file, at, input);
    else if (kind == TRUNCATE && at < file->size)
        file->size = at;
    else if (kind == REMOVE)
        disk_unlink(path_of(number), &err);
}

static bool bytes_differ(uint64_t number, size_t at, size_t size)
{
    const struct mailraft_buffer *file = memory_disk_at(path_of(number)), *before = &laid[number];

    return file == NULL || file->size < at + size || memcmp(file->bytes + at, before->bytes + at, size) != 0;
}

/* The padding of a frame may change, but must be there. */
static bool is_damaged(const struct written *frame)
{
    const struct run *place = &frame->place;

    return bytes_differ(place->file, (size_t)place->offset, frame->bytes) ||
           memory_disk_at(path_of(place->file))->size < place->offset + place->bytes;
}

/* Returns the last frame before the damage. All frames after it are damaged. */
static size_t last_whole(void)
{
    size_t last = frame_count;

    while (last > 0 && is_damaged(&frames[last]))
        last--;
    return last;
}

static bool is_whole_up_to(size_t last)
{
    for (size_t i = 1; i <= last; i++)
        if (is_damaged(&frames[i]))
            return false;
    return true;
}

/* Returns whether every file has its size and a valid header. */
static bool files_stand(void)
{
    for (uint64_t file = 1; file <= file_count; file++) {
        const struct mailraft_buffer *bytes = memory_disk_at(path_of(file));
        if (bytes == NULL || bytes->size != file_bytes ||
            (bytes_differ(file, 0, SEGMENT_HEADER_BYTES) &&
             bytes_differ(file, SEGMENT_HEADER_COPY, SEGMENT_HEADER_BYTES)))
            return false;
    }
    return true;
}

/* ---- Checks ---- */

/* After a refusal, the files must be unchanged. */
static void check_untouched(void)
{
    for (uint64_t file = 1; file <= FILES_MAX; file++) {
        const struct mailraft_buffer *bytes = memory_disk_at(path_of(file)), *before = &damaged[file];
        assert((bytes != NULL ? bytes->size : 0) == before->size);
        assert(before->size == 0 || memcmp(bytes->bytes, before->bytes, before->size) == 0);
    }
}

/* Returns whether any file still says that the log is aligned. */
static bool has_aligned_header(void)
{
    struct segment_header header;
    struct mailraft_error err;
    bool is_aligned = false;

    for (uint64_t number = 1; number <= FILES_MAX && !is_aligned; number++) {
        struct disk_file *file = disk_open(path_of(number), DISK_READ, &err);
        is_aligned = file != NULL && segment_header_find(file, &header, &err) && header.is_aligned;
        disk_close(file);
    }
    return is_aligned;
}

/* The log and its debt must be the same when it is read again. Then an entry is appended, and must be read, too. With a
 * debt, that entry has a later term, as from a new leader. So it pays the debt. */
static void check_goes_on(struct found *found, struct content *content)
{
    struct entry_id debt = found->opened->standing.debt;
    raft_term term = debt.index > 0 ? debt.term + 1 : content->count > 0 ? content_end(content).term : 1;
    struct entry *entry = entry_new(ENTRY_COMMAND, term, content->count + 1, 9, "goes on", 7);
    bool was_damaged = (flags & ALIGNED) != 0 && found->opened->damage.class != NULL;
    struct appender appender;
    struct content again;
    struct run place;
    struct mailraft_error err;

    found_fini(found);
    bool read = recover(found, &err);
    if (!read && was_damaged && !has_aligned_header()) { /* only a damaged spare file named the format */
        entry_drop(entry);
        return;
    }
    assert(read && (found->opened->bytes_cut == 0 || was_damaged)); /* a short file keeps its remains */
    assert(found->opened->standing.debt.index == debt.index && found->opened->standing.debt.term == debt.term);
    take_content(found, &again);
    check_same(content, &again);
    appender_open(&appender, &found->tail);
    found->tail = (struct tail){.file = NULL}; /* the appender has taken it over */
    write_entries(&appender, &entry, 1, &place);
    write_witness(&appender, &place);
    appender_close(&appender);
    content_add(content, entry);
    entry_drop(entry);
    found_fini(found);
    read = recover(found, &err);
    assert(read && found->opened->bytes_cut == 0);
    assert(found->opened->standing.debt.index == 0);
    take_content(found, &again);
    check_same(content, &again);
}

/* The state of the log's files, which decides what the recovery may do. */
struct state {
    bool forged;      /* the log was forged, so the right contents are unknown */
    size_t last;      /* last frame before the damage; 0: none */
    bool whole;       /* all frames before it are undamaged */
    bool files_stand; /* every file has its size and a valid header */
};

static struct state state_now(bool is_forged)
{
    struct state state = {.forged = is_forged};

    if (is_forged)
        return state;
    state.last = last_whole();
    state.whole = is_whole_up_to(state.last);
    state.files_stand = files_stand();
    return state;
}

/* Reads all runs of a remnant, including its holes, as a node does for another member. */
static void check_salvage(const struct state *state, const struct catalog *catalog)
{
    struct mailraft_error err;
    struct pile *answers = pile_new();
    struct log_reader *reader = log_reader_start(DATA_DIR, answers, &err);
    int64_t now_us;

    for (size_t i = 0; i < catalog->count; i++) {
        log_reader_read(reader, i + 1, &catalog->list[i], SIZE_MAX, true);
        struct letter *letter = pile_take(answers, LANE_CLIENTS, CLOCK_NEVER, &now_us);
        assert(letter->kind == LETTER_ENTRIES_READ);
        for (size_t n = 0; letter->entries != NULL && n < letter->entries->count; n++) {
            const struct entry *entry = letter->entries->list[n];
            assert(entry->index == catalog->list[i].first + n);
            assert(state->forged || was_written(entry->index, entry_checksum(entry)));
        }
        if (letter->entries != NULL && letter->range.damage != NULL)
            fuzz_reach(salvaged);
        letter_free(letter);
    }
    log_reader_close(reader);
    letter_free(pile_take(answers, LANE_CLIENTS, CLOCK_NEVER, &now_us));
    log_reader_join(reader);
    pile_free(answers);
}

/* Checks a log that was accepted with a debt. The debt must cover the last frame that is whole. */
static void check_debt(const struct state *state, struct entry_id debt, const struct content *content)
{
    assert((flags & (ALIGNED | ALONE)) == ALIGNED);
    assert(!state->whole || !state->files_stand);
    assert(!entry_id_is_behind(debt, content_end(&frames[state->last].content)));
    for (size_t i = 0; i < content->count; i++)
        assert(was_written(i + 1, content->checksums[i]));
    if (debt.index == DEBT_UNBOUNDED)
        fuzz_reach(unbounded);
    else
        fuzz_reach(owed);
}

/* Checks that one bad block costs no entry that has an aligned witness, unless the debt covers it. */
static void check_promise(struct entry_id debt, const struct content *content)
{
    if (!is_one_block || frame_count <= packed_count || frames[frame_count].bytes != ALIGNED_HEAD_BYTES)
        return;
    assert(
        !entry_id_is_behind(debt.index > 0 ? debt : content_end(content), content_end(&frames[frame_count].content)));
}

static void check_read(const struct state *state, const struct found *found, const struct content *content)
{
    struct entry_id debt = found->opened->standing.debt;

    if (found->opened->remnant.exists)
        check_salvage(state, &found->opened->remnant.catalog);
    if (state->forged) {
        fuzz_reach(forged);
        return;
    }
    check_promise(debt, content);
    if (debt.index > 0) {
        check_debt(state, debt, content);
        return;
    }
    assert(state->whole || frame_count > packed_count); /* a hole may have held no entry that counts */
    check_same(content, &frames[state->last].content);
    assert(found->tail.frame_number == state->last);
    if (state->last == frame_count)
        fuzz_reach(whole);
    else if (state->last > 0)
        fuzz_reach(cut);
    else
        fuzz_reach(cut_to_nothing);
}

static void check_refused(const struct state *state, const struct mailraft_error *err)
{
    assert(error_is(err, &DAMAGED_ERROR));
    if (state->forged) {
        fuzz_reach(forged_refused);
        return;
    }
    bool may_heal = frame_count > packed_count && (flags & ALONE) == 0;
    assert(!state->files_stand || (!state->whole && !may_heal));
    fuzz_reach(refused);
}

static void check_log(bool is_forged)
{
    struct state state = state_now(is_forged);
    struct found found;
    struct content content;
    struct mailraft_error err;

    keep_files(damaged);
    if (recover(&found, &err)) {
        take_content(&found, &content);
        check_read(&state, &found, &content);
        check_goes_on(&found, &content);
    } else {
        check_refused(&state, &err);
        check_untouched();
    }
    found_fini(&found);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct fuzz_input input = {bytes, size};
    flags = fuzz_take(&input, 1);
    size_t count = (size_t)fuzz_take(&input, 1) % (FRAMES_MAX + 1);

    packed_count = flags & ALIGNED ? (size_t)fuzz_take(&input, 1) % 8 : SIZE_MAX;
    file_bytes = flags & ALIGNED ? ALIGNED_BYTES : PACKED_BYTES;
    fuzz_seam_reset();
    memory_disk_clear();
    frame_count = 0;
    if (flags & FORGED)
        forge_log(&input, count, (flags & HEADER) != 0);
    else
        write_log(&input, count);
    if (flags & MADE_AHEAD)
        make_file(++file_count);
    keep_files(laid);
    is_one_block = true;
    for (bool is_first = true; input.left > 0 && (flags & FORGED) == 0; is_first = false)
        damage_one(&input, is_first);
    check_log((flags & FORGED) != 0);
    return 0;
}
