#include "library/embedded.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "library/calls.h"
#include "raft/node.h"

#define OPTIONS_BYTES_MAX 4096 /* a larger size was never set */
#define LETTERS_MAX       256  /* that the watcher handles while it holds the mutex once */

/* ---- The threads ---- */

static void serve(void *context)
{
    struct mailraft_node *node = context;
    clock_leave_signals();
    if (node_run(node->node, &node->failure))
        node->failure.class = NULL;
    pile_close(node->pile);
}

void embedded_wake_watcher(struct mailraft_node *node)
{
    node->call_count++;
    mutex_unlock(&node->mutex);
    pile_put(node->pile, LANE_INNER, letter_new(LETTER_FLOWING));
    mutex_lock(&node->mutex);
    if (--node->call_count == 0 && node->has_ended)
        wake_all(&node->changed);
}

/* Waits for letters, and takes those that have gathered. Returns false when the node has ended. */
static bool await_letters(struct mailraft_node *node, int64_t deadline_us, struct letter_list *letters)
{
    int64_t now_us;
    struct letter *letter = pile_take(node->pile, LANE_CLIENTS, deadline_us, &now_us);
    if (letter == NULL)
        return clock_now_us() >= deadline_us;
    letter_list_add(letters, letter);
    for (int i = 1; i < LETTERS_MAX && (letter = pile_try(node->pile, LANE_CLIENTS, &now_us)) != NULL; i++)
        letter_list_add(letters, letter);
    return true;
}

static void take_letter(struct mailraft_node *node, struct letter *letter)
{
    if (letter->kind == LETTER_STATUS)
        state_take_status(node, letter);
    else if (letter->kind == LETTER_MESSAGE)
        state_take_diary(node, letter);
    else if (letter->kind == LETTER_REPLY)
        calls_take_reply(node, letter);
}

static void watch(void *context)
{
    struct mailraft_node *node = context;
    struct letter_list taken = {NULL, NULL}, requests = {NULL, NULL};
    for (int64_t deadline_us = CLOCK_NEVER; await_letters(node, deadline_us, &taken); letter_list_free(&taken)) {
        mutex_lock(&node->mutex);
        for (struct letter *letter = taken.first; letter != NULL; letter = letter->next)
            take_letter(node, letter);
        deadline_us = submissions_go_on(node, &requests);
        mutex_unlock(&node->mutex);
        if (requests.first != NULL)
            node_ask(node->node, &requests);
    }
    mutex_lock(&node->mutex);
    node->has_ended = true;
    submissions_go_on(node, &requests);
    calls_end(node);
    wake_all(&node->changed);
    mutex_unlock(&node->mutex);
}

static void announce(void *context)
{
    struct mailraft_node *node = context;
    struct mailraft_state state = {.leader_id = -1}; /* unlike every true state */
    while (state.role != MAILRAFT_ROLE_STOPPED) {
        mutex_lock(&node->mutex);
        state = state_await_change(node, &state);
        mutex_unlock(&node->mutex);
        node->options.on_change(node->options.context, node, &state);
    }
}

/* ---- Opening and closing ---- */

bool embedded_copy_options(const struct mailraft_options *given, struct mailraft_options *options,
                           struct mailraft_error *err)
{
    size_t first_size = offsetof(struct mailraft_options, context) + sizeof given->context;
    if (given->size < first_size || given->size > OPTIONS_BYTES_MAX)
        return error_raise(err, &CONFIG_ERROR, "options.size: set it to sizeof(struct mailraft_options)");
    for (size_t i = sizeof *options; i < given->size; i++)
        if (((const uint8_t *)given)[i] != 0)
            return error_raise(err, &CONFIG_ERROR, "options: one is set that version " MAILRAFT_VERSION " lacks");
    memcpy(options, given, given->size < sizeof *options ? given->size : sizeof *options);
    return options->log_fd == 0 || fcntl(options->log_fd, F_GETFD) >= 0 ||
           error_raise(err, &CONFIG_ERROR, "options.log_fd: %d is not open", options->log_fd);
}

/* The log gets a copy of the user's descriptor. A writer that hangs outlives the node, and by then the user's number
 * may belong to another file. */
static struct log *open_log(int given_fd, const struct setup *setup, struct mailraft_error *err)
{
    if (given_fd == 0) /* a log falls silent when it finds that its descriptor is not open */
        return log_open(-1, setup->node.id, setup->log_level, err);
    int fd = fcntl(given_fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (fd < 0) {
        error_raise_os(err, &SERVER_ERROR, "Couldn't copy options.log_fd");
        return NULL;
    }
    struct log *log = log_open(fd, setup->node.id, setup->log_level, err);
    if (log == NULL) {
        close(fd);
        return NULL;
    }
    log_adopt_fd(log);
    log_set_format(log, setup->log_format);
    return log;
}

static struct mailraft_node *embedded_new(const struct mailraft_options *options, struct mailraft_error *err)
{
    struct setup *setup = setup_new(options, err);
    if (setup == NULL)
        return NULL;
    struct log *log = open_log(options->log_fd, setup, err);
    if (log == NULL) {
        setup_free(setup);
        return NULL;
    }
    struct mailraft_node *node = memory_new(sizeof *node);
    node->options = *options;
    node->setup = setup;
    node->log = log;
    node->pile = setup->node.watcher = pile_new();
    node->board.period_us = setup->node.heartbeat_us / 2;
    setup->node.board = &node->board;
    setup->node.applied_index = &node->applied_index;
    setup->node.command_us = &node->command_us;
    setup->node.apply_us = &node->apply_us;
    node->node = node_new(&setup->node, log);
    mutex_init(&node->mutex);
    wake_init(&node->changed);
    calls_init(node);
    submissions_init(&node->submissions);
    return node;
}

static void embedded_free(struct mailraft_node *node)
{
    submissions_fini(&node->submissions);
    calls_fini(node);
    wake_fini(&node->changed);
    mutex_fini(&node->mutex);
    node_free(node->node);
    memory_free(node->board.status);
    memory_free(node->published);
    pile_free(node->pile);
    log_close(node->log);
    setup_free(node->setup);
    memory_free(node);
}

static bool start_threads(struct mailraft_node *node, struct mailraft_error *err)
{
    if (!thread_start(&node->watcher, "watcher", watch, node, err))
        return false;
    if (thread_start_roomy(&node->server, "server", serve, node, err))
        return true;
    pile_close(node->pile);
    thread_join(&node->watcher);
    return false;
}

/* Returns false if the node has failed before its first status. */
static bool await_start(struct mailraft_node *node)
{
    mutex_lock(&node->mutex);
    while (node->status.view == 0 && !node->has_ended)
        wake_wait_until(&node->changed, &node->mutex, CLOCK_NEVER);
    bool has_started = !node->has_ended;
    mutex_unlock(&node->mutex);
    return has_started;
}

/* The herald comes last, because on_change must not be called if opening fails. */
static bool start_callbacks(struct mailraft_node *node, struct mailraft_error *err)
{
    if (node->options.on_receipt != NULL &&
        !(node->has_courier = thread_start_roomy(&node->courier, "courier", submissions_deliver, node, err)))
        return false;
    return node->options.on_change == NULL ||
           (node->has_herald = thread_start_roomy(&node->herald, "herald", announce, node, err));
}

struct mailraft_node *mailraft_node_open(const struct mailraft_options *options, struct mailraft_error *err)
{
    struct mailraft_options copy = {0};
    struct mailraft_node *node = embedded_copy_options(options, &copy, err) ? embedded_new(&copy, err) : NULL;
    if (node == NULL)
        return NULL;
    if (!start_threads(node, err)) {
        embedded_free(node);
        return NULL;
    }
    if (await_start(node) && start_callbacks(node, err))
        return node;
    mailraft_node_close(node, err);
    return NULL;
}

void mailraft_node_stop(struct mailraft_node *node)
{
    mutex_lock(&node->mutex);
    bool is_first = !node->is_stopping; /* a second node_stop() would cut the hand-over short */
    node->is_stopping = true;
    node->call_count += is_first; /* another thread may close the node as soon as it sees it stop */
    mutex_unlock(&node->mutex);
    if (!is_first)
        return;
    node_stop(node->node);
    mutex_lock(&node->mutex);
    node->call_count--;
    wake_all(&node->changed);
    mutex_unlock(&node->mutex);
}

bool mailraft_node_close(struct mailraft_node *node, struct mailraft_error *err)
{
    if (node == NULL)
        return true;
    mailraft_node_stop(node);
    thread_join(&node->server);
    thread_join(&node->watcher);
    if (node->has_courier)
        thread_join(&node->courier);
    if (node->has_herald)
        thread_join(&node->herald);
    mutex_lock(&node->mutex);
    while (node->call_count > 0)
        wake_wait_until(&node->changed, &node->mutex, CLOCK_NEVER);
    mutex_unlock(&node->mutex);
    bool good = node->failure.class == NULL;
    if (!good)
        *err = node->failure;
    embedded_free(node);
    return good;
}
