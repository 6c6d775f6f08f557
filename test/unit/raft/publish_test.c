/* Tests that the server publishes its status, and that elections do not notice it. */
#include "base/board.h"
#include "base/memory.h"
#include "unit/lib/played_peers.h"

Test(publish, neither_shortens_nor_extends_the_wait_after_a_pause)
{
    static struct node_settings settings;
    static struct board board = {.period_us = 25 * US};
    sim_configure(&settings, 1, 3);
    settings.board = &board;
    struct sim *sim = stage_open_with(&settings);
    stage_follower(sim);
    int64_t published_us = board.published_us;
    sim_run_us(sim, 30 * US);
    cr_assert(board.published_us > published_us, "an idle server publishes, too");
    sim_pause(sim, 1);
    sim_run_us(sim, 5000 * US);
    sim_resume(sim, 1);
    sim_run_us(sim, PILE_STALL_US - US);
    cr_assert_eq(stage_server(sim)->role, FOLLOWER);
    sim_run_us(sim, 2 * US);
    cr_assert_eq(stage_server(sim)->role, CANDIDATE);
    board.period_us = 0;
    memory_free(board.status);
    stage_close(sim);
}
