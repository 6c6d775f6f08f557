/* kv CONFIG [--restore FILE | --force-new-cluster] - a replicated key-value store. It reads lines from standard input:
 * "set KEY VALUE", "get KEY", "backup FILE", and "add ID" for a new member. The end of the input stops the node.
 *
 * A command is a struct pair, and a snapshot is all of them. Each snapshot copies the state, which suits small ones. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <mailraft/node.h>

#define TIMEOUT_MS 30000
#define PAIRS_MAX  1000

struct pair {
    char key[32], value[96];
};

static struct store {
    size_t count;
    struct pair pairs[PAIRS_MAX];
} store, frozen;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* guards `store`, because the main thread reads it */
static _Atomic long unanswered;                           /* submissions without a receipt */

static size_t find(const char *key) /* returns store.count if there is no such key */
{
    size_t i = 0;
    while (i < store.count && strncmp(store.pairs[i].key, key, sizeof store.pairs[i].key) != 0)
        i++;
    return i;
}

static bool prepare(void *context, const struct mailraft_proposal *proposal, struct mailraft_buffer *command)
{
    (void)context;
    if (proposal->size != sizeof(struct pair) || proposal->room != MAILRAFT_ROOM_ENOUGH)
        return false;
    mailraft_buffer_put(command, proposal->request, proposal->size);
    return true;
}

static void set(const struct mailraft_entry *entry)
{
    size_t i = find(((const struct pair *)entry->command)->key);
    if (i < PAIRS_MAX)
        memcpy(&store.pairs[i], entry->command, sizeof(struct pair));
    store.count += i == store.count && i < PAIRS_MAX;
    if (entry->reply != NULL)
        mailraft_buffer_put(entry->reply, i < PAIRS_MAX ? "done" : "full", sizeof "done");
}

static bool apply(void *context, const struct mailraft_entry *const *entries, size_t count,
                  struct mailraft_standing *standing, struct mailraft_error *err)
{
    size_t i = 0;
    (void)context;
    pthread_mutex_lock(&mutex);
    for (; i < count && (entries[i]->command == NULL || entries[i]->size == sizeof(struct pair)); i++)
        if (entries[i]->command != NULL)
            set(entries[i]);
    standing->deadline_us = MAILRAFT_NO_DEADLINE;
    standing->memory_bytes = store.count * sizeof(struct pair);
    pthread_mutex_unlock(&mutex);
    if (i < count)
        snprintf(err->message, sizeof err->message, "this is not the log of kv");
    return i == count;
}

static void read_nothing(void *context, const void *query, size_t size, int64_t time_us, struct mailraft_buffer *reply)
{
    (void)context, (void)query, (void)size, (void)time_us, (void)reply; /* each node reads its own state */
}

static void *snapshot_begin(void *context)
{
    frozen = store; /* only this thread changes the store, so it may read without the lock */
    return context;
}

static bool snapshot_write(void *context, void *snapshot, size_t size, struct mailraft_buffer *bytes, bool *more,
                           struct mailraft_error *err)
{
    (void)context, (void)snapshot, (void)err;
    for (; frozen.count > 0 && bytes->size < size; frozen.count--)
        mailraft_buffer_put(bytes, &frozen.pairs[frozen.count - 1], sizeof(struct pair));
    *more = frozen.count > 0;
    return true;
}

static void snapshot_end(void *context, void *snapshot)
{
    (void)context, (void)snapshot;
}

/* Collects the portions apart, so that the main thread never sees half a state. */
static bool restore(void *context, const void *bytes, size_t size, bool first, bool last, struct mailraft_error *err)
{
    static struct store loaded;
    (void)context;
    loaded.count = first ? 0 : loaded.count;
    if (size % sizeof(struct pair) != 0 || size / sizeof(struct pair) > PAIRS_MAX - loaded.count) {
        snprintf(err->message, sizeof err->message, "this is not a snapshot of kv");
        return false;
    }
    memcpy(loaded.pairs + loaded.count, bytes, size);
    loaded.count += size / sizeof(struct pair);
    pthread_mutex_lock(&mutex);
    if (last)
        store = loaded;
    pthread_mutex_unlock(&mutex);
    return true;
}

/* ---- The program ---- */

static void on_receipt(void *context, struct mailraft_node *node, const struct mailraft_receipt *receipt)
{
    (void)context, (void)node;
    bool is_done = receipt->outcome == MAILRAFT_OUTCOME_DONE;
    printf("set in line %zu: %s\n", (size_t)(uintptr_t)receipt->tag,
           is_done ? (const char *)receipt->answer.bytes : receipt->error.message);
    unanswered--;
}

static bool submit(struct mailraft_node *node, const struct pair *pair, uintptr_t line, struct mailraft_error *err)
{
    while (!mailraft_node_submit(node, pair, sizeof *pair, TIMEOUT_MS, (void *)line, err)) { // NOLINT
        if (!mailraft_error_is(err, &MAILRAFT_BUSY_ERROR))
            return false;
        usleep(1000); /* each receipt makes room */
    }
    unanswered++;
    return true;
}

static bool get(struct mailraft_node *node, const char *key, struct mailraft_error *err)
{
    if (mailraft_node_barrier(node, TIMEOUT_MS, err) != MAILRAFT_OUTCOME_DONE)
        return false;
    pthread_mutex_lock(&mutex);
    size_t i = find(key);
    printf("%s = %.95s\n", key, i < store.count ? store.pairs[i].value : "(none)");
    pthread_mutex_unlock(&mutex);
    return true;
}

static bool run(struct mailraft_node *node, const char *line, uintptr_t number, struct mailraft_error *err)
{
    struct pair pair = {"", ""};
    char word[4096];
    int end = 0;
    if (sscanf(line, "set %31s%*[ ]%95[^\n]%n", pair.key, pair.value, &end) == 2 && strcspn(line, "\n") == (size_t)end)
        return submit(node, &pair, number, err);
    if (sscanf(line, "get %4095s", word) == 1)
        return get(node, word, err);
    if (sscanf(line, "backup %4095[^\n]", word) == 1)
        return mailraft_node_backup(node, word, TIMEOUT_MS, err) && puts("saved") >= 0;
    int32_t id = sscanf(line, "add %9[0-9]", word) == 1 ? (int32_t)strtol(word, NULL, 10) : 0;
    if (id > 0)
        return mailraft_node_add_voter(node, id, TIMEOUT_MS, err) == MAILRAFT_OUTCOME_DONE && puts("added") >= 0;
    snprintf(err->message, sizeof err->message, "unknown command, or a key or value that is too long");
    return false;
}

static bool serve(const struct mailraft_options *options, struct mailraft_error *err)
{
    char line[4200];
    struct mailraft_node *node = mailraft_node_open(options, err);
    for (uintptr_t number = 1; node != NULL && fgets(line, sizeof line, stdin) != NULL; number++)
        if (!run(node, line, number, err))
            printf("error: %s\n", err->message);
    while (unanswered > 0) /* closing would give them up */
        usleep(1000);
    return node != NULL && mailraft_node_close(node, err);
}

int main(int argc, char **argv)
{
    const struct mailraft_machine machine = {.size = sizeof machine,
                                             .prepare = prepare,
                                             .apply = apply,
                                             .read = read_nothing,
                                             .snapshot_begin = snapshot_begin,
                                             .snapshot_write = snapshot_write,
                                             .snapshot_end = snapshot_end,
                                             .restore = restore};
    const struct mailraft_options options = {
        .size = sizeof options, .config_path = argv[1], .machine = &machine, .on_receipt = on_receipt};
    struct mailraft_error err = {.message = "usage: kv CONFIG [--restore FILE | --force-new-cluster]"};
    setvbuf(stdout, NULL, _IOLBF, 0);
    if ((argc == 2 && serve(&options, &err)) ||
        (argc == 4 && strcmp(argv[2], "--restore") == 0 && mailraft_restore(&options, argv[3], NULL, &err)) ||
        (argc == 3 && strcmp(argv[2], "--force-new-cluster") == 0 &&
         mailraft_force_new_cluster(&options, false, NULL, &err)))
        return 0;
    fprintf(stderr, "kv: %s\n", err.message);
    return 1;
}
