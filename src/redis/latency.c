#include "redis/latency.h"

#include "base/clock.h"

/* ---- Histograms ---- */

/* Subcommands have tables of their own, so a command has no number. The address of its row serves as a hash. */
struct command_times *latency_times_of(struct board *board, const struct command *command)
{
    for (size_t i = (uintptr_t)command / sizeof *command;; i++) {
        struct command_times *place = &board->commands[i % BOARD_COMMANDS_MAX];
        if (place->name == command->name || place->name == NULL)
            return place;
    }
}

static void count_time(struct board *board, const struct command *command, int64_t took_us)
{
    if (board == NULL)
        return;
    struct command_times *place = latency_times_of(board, command);
    histogram_add(&place->times, took_us);
    if (place->name == NULL)
        place->name = command->name;
}

/* ---- Timing a command ---- */

void latency_begin(struct session *session)
{
    struct exchange *exchange = session->current;
    if (exchange == NULL) {
        count_time(session->sessions->settings.board, session->command, clock_now_us() - session->active_us);
        return;
    }
    exchange->command = session->command;
    exchange->began_us = session->active_us;
}

void latency_end(const struct exchange *exchange)
{
    if (exchange->command != NULL)
        count_time(exchange->session->sessions->settings.board, exchange->command, clock_now_us() - exchange->began_us);
}
