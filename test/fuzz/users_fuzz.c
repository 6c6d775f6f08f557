/* users_fuzz.c - reads the file of a node's users, and passes its bulletins to the accounts of real sessions: first
 * from the file, and then again as answers of a leader. The records of a bulletin must be encoded to the same bytes.
 * Each account must be found by its name, and the default user must have one. Bulletins that are written must be read
 * again.
 *
 * Input: u8 whether the checksums are corrected, the file. */
#include "fuzz.h"

#include <string.h>

#include "base/bytes.h"
#include "base/log.h"
#include "base/memory.h"
#include "memory_disk.h"
#include "redis/users/accounts.h"
#include "redis/sessions.h"
#include "store/feature.h"
#include "store/users/known_users.h"
#include "store/users/users_file.h"

#define FOLDER "/data"
#define AGAIN  "/again"

#define FORMAT_BYTES     4
#define FRAME_HEAD_BYTES 5
#define CHECKSUM_BYTES   8

FUZZ_MARK(complete, "a file that is complete");
FUZZ_MARK(torn, "one that is not, but has a bulletin");
FUZZ_MARK(texted, "users as a text");
FUZZ_MARK(appended, "a change that is appended");
FUZZ_MARK(several, "several accounts");

struct reading {
    struct sessions *sessions;
    struct users_file again;
    struct mailraft_buffer written; /* the bulletins in that file, in a row */
    size_t count;
};

static void mend(uint8_t *bytes, size_t size)
{
    if (size < FORMAT_BYTES + CHECKSUM_BYTES)
        return;
    if (bytes_get_u32(bytes) == 1) {
        bytes_put_u64(bytes + size - CHECKSUM_BYTES, bytes_checksum(bytes, size - CHECKSUM_BYTES));
        return;
    }
    for (size_t at = FORMAT_BYTES; size - at >= FRAME_HEAD_BYTES + CHECKSUM_BYTES;) {
        size_t room = size - at - FRAME_HEAD_BYTES - CHECKSUM_BYTES;
        if (bytes_get_u32(bytes + at) > room)
            bytes_put_u32(bytes + at, (uint32_t)room);
        size_t checked = FRAME_HEAD_BYTES + bytes_get_u32(bytes + at);
        bytes_put_u64(bytes + at + checked, bytes_checksum(bytes + at, checked));
        at += checked + CHECKSUM_BYTES;
    }
}

/* The last record may lack the end of its line. */
static void check_same_bytes(struct bulletin bulletin, struct text bytes)
{
    struct mailraft_buffer again = {.bytes = NULL};

    bulletin_put_head(bulletin, &again);
    for (struct user_record record; !bulletin_is_text(&bulletin) && bulletin_take(&bulletin, &record);)
        bulletin_put_record(record, &again);
    assert(again.size <= bytes.size + 1);
    assert(memcmp(again.bytes, bytes.bytes, again.size <= bytes.size ? again.size : bytes.size) == 0);
    buffer_fini(&again);
}

static void check_accounts(const struct sessions *sessions)
{
    assert(accounts_find(sessions, text_from(ACL_DEFAULT_NAME)) == sessions->accounts->default_account);
    for (size_t rank = 0; rank < accounts_count(sessions); rank++) {
        const struct account *account = accounts_at(sessions, rank);
        assert(!account->is_deleted);
        assert(accounts_find(sessions, text_from(account->user->name)) == account);
    }
    if (accounts_count(sessions) > 1)
        fuzz_reach(several);
}

static void write_again(struct reading *reading, struct text bytes)
{
    struct mailraft_error err;

    if (bytes.bytes[0] == BULLETIN_STORED ||
        (bytes.bytes[0] == BULLETIN_SOME && !users_file_may_append(&reading->again)))
        return;
    if (bytes.bytes[0] == BULLETIN_SOME)
        fuzz_reach(appended);
    else
        buffer_clear(&reading->written);
    assert(users_file_write(&reading->again, bytes, true, &err));
    mailraft_buffer_put(&reading->written, bytes.bytes, bytes.size);
}

static void take(void *context, struct text bytes)
{
    struct reading *reading = context;
    uint8_t *copy = fuzz_copy(bytes.bytes, bytes.size);
    struct text exact = {copy, bytes.size};
    struct bulletin bulletin;

    if (bulletin_read(&bulletin, exact)) {
        reading->count++;
        if (bulletin_is_text(&bulletin))
            fuzz_reach(texted);
        check_same_bytes(bulletin, exact);
        assert(accounts_take_answer(reading->sessions, exact));
        check_accounts(reading->sessions);
        write_again(reading, exact);
    }
    memory_free(copy);
}

static void gather(void *row, struct text bytes)
{
    mailraft_buffer_put(row, bytes.bytes, bytes.size);
}

static void check_written(const struct reading *reading)
{
    struct mailraft_buffer row = {.bytes = NULL};

    assert(users_file_read(&reading->again, gather, &row) == (reading->written.size > 0));
    assert(
        text_equals((struct text){row.bytes, row.size}, (struct text){reading->written.bytes, reading->written.size}));
    buffer_fini(&row);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct fuzz_input input = {bytes, size};
    bool mends = fuzz_take(&input, 1) & 1;
    uint8_t *file = fuzz_copy(input.at, input.left);
    struct mailraft_error err;

    if (mends)
        mend(file, input.left);
    fuzz_seam_reset();
    memory_disk_clear();
    memory_disk_put(FOLDER "/" USERS_FILE, file, input.left);
    memory_free(file);

    struct log *log = log_open(1, 1, LOG_TRACE, &err);
    struct store *store = store_new(1024 * 1024, FEATURE_HIGHEST);
    struct reading reading = {.again.data_dir = AGAIN};

    known_users_open_file(store_users(store), FOLDER, log);
    reading.sessions = sessions_new(&(struct sessions_settings){.id = 1, .store = store},
                                    &(struct connection_calls){.send = NULL}, NULL, NULL, NULL, log);
    check_accounts(reading.sessions);
    if (known_users_read_file(store_users(store), take, &reading))
        fuzz_reach(complete);
    else if (reading.count > 0)
        fuzz_reach(torn);
    check_written(&reading);
    buffer_fini(&reading.written);
    sessions_free(reading.sessions);
    store_free(store);
    log_close(log);
    return 0;
}
