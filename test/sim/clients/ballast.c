#include "sim/clients/ballast.h"

#include <assert.h>
#include <string.h>

static void hear(void *client, const uint8_t *bytes, size_t size)
{
    struct ballast *ballast = client;

    for (size_t i = 0; i < size; i++) {
        if (ballast->size + 1 < sizeof ballast->line) {
            ballast->line[ballast->size++] = (char)bytes[i];
            ballast->line[ballast->size] = '\0';
        }
        if (bytes[i] == '\n') {
            ballast->size = 0;
            ballast->awaited--;
        }
    }
}

static void lose(void *client)
{
    *(struct ballast *)client = (struct ballast){.cable = NULL};
}

void ballast_hang_up(struct ballast *ballast)
{
    if (ballast->cable != NULL)
        cable_close(ballast->cable);
    lose(ballast);
}

void ballast_send(struct ballast *ballast, raft_id node, const char *request)
{
    static const struct cable_calls CALLS = {hear, lose};

    if (ballast->cable == NULL || ballast->node != node) {
        ballast_hang_up(ballast);
        ballast->cable = cable_open(the_sim, node, &CALLS, ballast);
        ballast->node = node;
        cable_keep_alive(ballast->cable);
    }
    ballast->awaited++;
    cable_send(ballast->cable, request, strlen(request));
}

void ballast_write(struct ballast *ballast, raft_id node, int bytes, bool by_script)
{
    const char *head = by_script ? "EVAL \"return redis.call('SET', KEYS[1], ARGV[1])\" 1 ballast " : "SET ballast ";
    char request[BALLAST_BYTES_MAX + 1];

    assert(bytes > (int)strlen(head) + 2 && bytes <= BALLAST_BYTES_MAX);
    snprintf(request, sizeof request, "%s%0*d\r\n", head, bytes - (int)strlen(head) - 2, 0);
    ballast_send(ballast, node, request);
}
