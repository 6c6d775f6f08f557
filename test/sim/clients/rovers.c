#include "sim/clients/rovers.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "redis/commands/commands.h"
#include "resp/reply.h"
#include "sim/cable.h"
#include "sim/checks/twin.h"

#define ROVERS       4
#define CALLS_MAX    6 /* that one rover waits for */
#define COMMANDS_MAX 3 /* in a script or a transaction */
#define BURST_MAX    8 /* calls */
#define GAP_US_MAX   1500
#define SPAN_MS_MAX  30 /* until a key expires */
#define MEMBERS      16 /* different names in a collection */
#define WORD_MAX     70 /* bytes. A few such words fill a leaf of a tree */

#define LARGE_KEY      2
#define LARGE_STOCK    160 /* members that a large collection is stocked with; more than 128 are hashed */
#define LARGE_MEMBERS  400 /* different names in it */
#define LARGE_WORD_MAX 36
#define STOCK_WORDS    40 /* in one command; they fit into a request */
#define STOCKS_AT_ONCE 4
#define STOCKS_ENOUGH  10
#define STOCK_TEXT_MAX (16 + 2 * STOCK_WORDS)

#define REQUEST_BYTES_MAX 2048 /* of the nodes (serving.c). A rare transaction of long scripts exceeds it */

/* In a command, K is one of the type's two keys, M a member, S the next member of the stock, V a new value, N a
 * small number and T a time to live. */
struct type {
    const char *name;
    const char *add;        /* makes the key exist */
    const char *reads[3];   /* the first one shows all that the key holds */
    const char *writes[11]; /* these two end with NULL if they are shorter */
    const char *costly;     /* counts work for each element; NULL: there is no such write */
    const char *stock[2];   /* a command, and the words that it repeats; NULL: the type has no large collection */
};

static const struct type TYPES[] = {
    {"string",
     "SET K V",
     {"GET K", "MGET K K"},
     {"SET K V NX PX T", "GETDEL K", "GETEX K PX T", "MSETNX K V K V", "SET K N", "INCREX K UBOUND N PX T ENX"},
     NULL,
     {NULL}},
    {"list",
     "RPUSH K V V",
     {"LRANGE K 0 -1", "LLEN K"},
     {"LPOP K N", "LMOVE K K LEFT RIGHT", "LSET K N V", "LTRIM K N 12"},
     "SORT K ALPHA LIMIT 0 6 STORE K",
     {"RPUSH K", " S"}},
    {"hash",
     "HSET K M V M V M V",
     {"HGETALL K", "HMGET K M M", "HPTTL K FIELDS 2 M M"},
     {"HDEL K M M", "HSETNX K M V", "HINCRBY K count N", "HSET K M V", "HPEXPIRE K T FIELDS 3 M M M",
      "HSETEX K PX T FIELDS 1 M V", "HGETEX K PERSIST FIELDS 2 M M", "HGETDEL K FIELDS 1 M"},
     NULL,
     {"HSET K", " S V"}},
    {"set",
     "SADD K M M M M",
     {"SMEMBERS K", "SINTER K K", "SCARD K"},
     {"SREM K M M", "SPOP K", "SMOVE K K M", "SUNIONSTORE K K K"},
     "SUNIONSTORE K K K K",
     {"SADD K", " S"}},
    {"zset",
     "ZADD K N M N M N M",
     {"ZRANGE K 0 -1 WITHSCORES", "ZRANK K M"},
     {"ZREM K M", "ZINCRBY K N M", "ZPOPMIN K N", "ZREMRANGEBYSCORE K N N", "ZUNIONSTORE K 2 K K AGGREGATE MAX"},
     "ZRANGESTORE K K 0 -1",
     {"ZADD K", " N S"}},
    {"stream",
     "XADD K MAXLEN 12 * M V",
     {"XRANGE K - +", "XPENDING K group - + 20", "XLEN K"},
     {"XGROUP CREATE K group 0 MKSTREAM", "XGROUP CREATE K group 0", "XREADGROUP GROUP group M COUNT 2 STREAMS K >",
      "XREADGROUP GROUP group M STREAMS K >", "XAUTOCLAIM K group M 0 0 COUNT 2", "XGROUP DELCONSUMER K group M",
      "XTRIM K MAXLEN N", "XTRIM K ACKED MAXLEN N", "XADD K DELREF MAXLEN 6 1-* M V",
      "XACKDEL K group ACKED IDS 2 1-0 1-1", "XDELEX K DELREF IDS 1 1-0"},
     NULL,
     {NULL}},
};
static const struct type ANY_TYPE = {
    .reads = {"EXISTS K", "PTTL K"},
    .writes = {"DEL K", "DEL K", "PEXPIRE K T", "PERSIST K", "RENAME K K", "COPY K K REPLACE"}};

#define LENGTH(array) ((int64_t)(sizeof(array) / sizeof *(array)))

struct call {
    uint64_t hash;    /* see twin_hash() */
    raft_index since; /* twin_index() when it was made */
    int64_t began_us;
    int replies;  /* the last one is the answer */
    size_t bytes; /* that it has sent */
    bool is_stock;
};

struct rover {
    struct rovers *rovers;
    struct cable *cable; /* NULL: none */
    raft_id node;
    struct call calls[CALLS_MAX]; /* oldest first */
    int call_count;
    struct mailraft_buffer input;
};

struct rovers {
    struct event next_call; /* scheduled during a burst */
    struct sim *sim;
    const struct type *favourite; /* half of the bursts use it, so that its keys grow */
    const struct type *large;     /* the type of the large collection; NULL: there is none */
    int stocks;                   /* calls that have stocked it */
    int stocked;                  /* members that were sent for it */
    int word_bytes;               /* the length of members and values */
    int values;                   /* how many there were */
    struct rover list[ROVERS];

    /* The present burst. */
    const struct type *type;
    int key; /* the only one that it uses; -1: it uses both */
    int64_t calls_left;
    double read_share;
};

/* ---- Answers ---- */

/* Returns whether an error says that the request as a whole was not executed, or that nobody knows. */
static bool is_no_answer(const struct rover *rover, const char *answer)
{
    char error[200];

    if (answer[0] != '-')
        return false;
    snprintf(error, sizeof error, "%.*s", (int)strcspn(answer + 1, "\r"), answer + 1);
    check_no_answer(rover->node, rover->calls[0].began_us, error);
    if (strcmp(error, "EXECABORT Transaction discarded because of previous errors.") == 0)
        return rover->calls[0].bytes > REQUEST_BYTES_MAX;
    return cable_begins(error, "CLUSTERDOWN ") || cable_begins(error, "UNCERTAIN ") ||
           cable_begins(error, "MISCONF ") || strstr(error, "needs feature level") != NULL ||
           (cable_begins(error, "OOM ") && the_sim->memory_bytes_max != 0);
}

static void take_answer(struct rover *rover, const char *answer, size_t size)
{
    const struct call *call = &rover->calls[0];
    int line = (int)strcspn(answer, "\r");

    sim_trace(the_sim, "request %016" PRIx64 " is answered with %.*s", call->hash, line, answer);
    if (!is_no_answer(rover, answer) &&
        !twin_has_answer(the_sim->twin, call->hash, call->since, (struct text){(const uint8_t *)answer, size}))
        sim_fail("node %d gives an answer that its request had at no place from entry %" PRIu64 " on: %.*s",
                 rover->node, call->since, line, answer);
    rover->rovers->stocks += call->is_stock && answer[0] == ':';
    rover->call_count--;
    memmove(rover->calls, rover->calls + 1, (size_t)rover->call_count * sizeof *rover->calls);
}

static void hear(void *client, const uint8_t *bytes, size_t size)
{
    struct rover *rover = client;

    mailraft_buffer_put(&rover->input, bytes, size);
    mailraft_buffer_put(&rover->input, "", 1);
    const char *rest = (const char *)rover->input.bytes;

    for (size_t end; rover->call_count > 0 && (end = cable_replies_size(rest, rover->calls[0].replies)) > 0;) {
        size_t begin = cable_replies_size(rest, rover->calls[0].replies - 1);

        take_answer(rover, rest + begin, end - begin);
        rest += end;
    }
    if (rover->call_count == 0 && rest[0] != '\0')
        sim_fail("a rover got more than it asked for");
    rover->input.size = strlen(rest);
    memmove(rover->input.bytes, rest, rover->input.size);
}

/* ---- Cables ---- */

static void lose(void *client)
{
    struct rover *rover = client;

    buffer_fini(&rover->input);
    *rover = (struct rover){.rovers = rover->rovers};
}

static void hang_up(struct rover *rover)
{
    if (rover->cable != NULL)
        cable_close(rover->cable);
    lose(rover);
}

static void go_to(struct rover *rover, raft_id node)
{
    static const struct cable_calls CALLS = {hear, lose};

    hang_up(rover);
    rover->node = node;
    rover->cable = cable_open(the_sim, node, &CALLS, rover);
}

/* Returns a rover that can make a call. Half of the cables lead to a leader, because only a leader has a shortcut. */
static struct rover *draw_rover(struct rovers *rovers)
{
    struct sim *sim = rovers->sim;
    struct rover *rover = &rovers->list[sim_draw(sim, 0, ROVERS)];

    if (rover->cable != NULL && rover->call_count < CALLS_MAX && sim_chance(sim, 0.95))
        return rover;
    raft_id leader = sim_flip_coin() ? sim_leader(sim) : NO_ONE;

    go_to(rover, leader != NO_ONE ? leader : sim->machines[sim_draw(sim, 0, sim->machine_count)]->id);
    return rover;
}

/* ---- Commands ---- */

struct words {
    struct text list[TWIN_WORDS_MAX];
    size_t count;
    char made[TWIN_WORDS_MAX][WORD_MAX + 1]; /* for the words that are not constants */
};

static void add_word(struct rovers *rovers, struct words *words, struct text word)
{
    struct sim *sim = rovers->sim;
    char *made = words->made[words->count];
    size_t room = sizeof *words->made;

    assert(words->count < TWIN_WORDS_MAX);
    made[0] = '\0';
    if (text_equals_string(word, "K"))
        snprintf(made, room, TWIN_PREFIX "%s%d", rovers->type->name, rovers->key < 0 ? sim_flip_coin() : rovers->key);
    else if (text_equals_string(word, "M"))
        snprintf(made, room, "m%0*d", rovers->word_bytes - 1,
                 (int)sim_draw(sim, 0, rovers->key == LARGE_KEY ? LARGE_MEMBERS : MEMBERS));
    else if (text_equals_string(word, "S"))
        snprintf(made, room, "m%0*d", rovers->word_bytes - 1, rovers->stocked++ % LARGE_STOCK);
    else if (text_equals_string(word, "V"))
        snprintf(made, room, "v%0*d", rovers->word_bytes - 1, ++rovers->values);
    else if (text_equals_string(word, "N") || text_equals_string(word, "T"))
        snprintf(made, room, "%d", (int)sim_draw(sim, 1, word.bytes[0] == 'N' ? 6 : SPAN_MS_MAX));
    words->list[words->count++] = made[0] != '\0' ? text_from(made) : word;
}

/* Adds the words of a command from the table. They may point into it. */
static void add_words(struct rovers *rovers, struct words *words, const char *command)
{
    while (*command != '\0') {
        size_t size = strcspn(command, " ");

        add_word(rovers, words, (struct text){(const uint8_t *)command, size});
        command += size + (command[size] == ' ');
    }
}

static const char *draw_from(struct sim *sim, const char *const *commands, int64_t count)
{
    while (commands[count - 1] == NULL)
        count--;
    return commands[sim_draw(sim, 0, count)];
}

static const char *draw_command(const struct rovers *rovers)
{
    struct sim *sim = rovers->sim;

    if (sim->work_max != 0 && rovers->type->costly != NULL && rovers->read_share < 0.5 && sim_chance(sim, 0.4))
        return rovers->type->costly;
    const struct type *type = sim_chance(sim, rovers->key == LARGE_KEY ? 0.03 : 0.25) ? &ANY_TYPE : rovers->type;

    if (sim_chance(sim, rovers->read_share))
        return sim_flip_coin() ? type->reads[0] : draw_from(sim, type->reads, LENGTH(type->reads));
    return type->add != NULL && sim_chance(sim, 0.4) ? type->add : draw_from(sim, type->writes, LENGTH(type->writes));
}

static void add_script(struct rovers *rovers, struct words *words)
{
    static const char *const MODES[] = {"1 K all", "1 K all", "1 K absent", "1 K absent", "1 K fail"};
    static const char *const COUNTS = "0123456789";

    add_words(rovers, words, "EVAL");
    add_word(rovers, words, text_from(TWIN_SCRIPT));
    add_words(rovers, words, draw_from(rovers->sim, MODES, LENGTH(MODES)));
    for (int64_t count = sim_draw(rovers->sim, 1, COMMANDS_MAX + 1); count > 0; count--) {
        size_t at = words->count++;

        add_words(rovers, words, draw_command(rovers));
        assert(words->count - at - 1 < strlen(COUNTS));
        words->list[at] = (struct text){(const uint8_t *)COUNTS + words->count - at - 1, 1};
    }
}

/* ---- Calls ---- */

/* Sends one command of the rover's newest call. command: NULL: a script. */
static void send_command(struct rover *rover, const char *command)
{
    struct call *call = &rover->calls[rover->call_count - 1];
    struct mailraft_buffer out = {.bytes = NULL};
    struct words words;

    words.count = 0;
    if (command != NULL)
        add_words(rover->rovers, &words, command);
    else
        add_script(rover->rovers, &words);
    enum store_op op = command_of(words.list, words.count, &out)->op;

    if (op != 0)
        call->hash = twin_hash(call->hash, op, words.list + 1, words.count - 1);
    call->replies++;
    buffer_print(&out, "*%zu\r\n", words.count);
    for (size_t i = 0; i < words.count; i++)
        reply_put_bulk(&out, words.list[i].bytes, words.list[i].size);
    call->bytes += out.size;
    cable_send(rover->cable, out.bytes, out.size);
    buffer_fini(&out);
}

/* Sends the commands as one call, which is a transaction if there are several. */
static void make_call(struct rover *rover, const char *const *commands, int64_t count)
{
    struct call *call = &rover->calls[rover->call_count++];

    assert(count > 0);
    *call = (struct call){.since = twin_index(the_sim->twin), .began_us = the_sim->now_us};
    if (count > 1)
        send_command(rover, "MULTI");
    for (int64_t i = 0; i < count; i++)
        send_command(rover, commands[i]);
    if (count > 1)
        send_command(rover, "EXEC");
    sim_trace(the_sim, "request %016" PRIx64 " at node %d has %d commands, first %s", call->hash, rover->node,
              (int)count, commands[0] != NULL ? commands[0] : "a script");
}

static void make_drawn_call(struct rover *rover)
{
    struct sim *sim = the_sim;
    const char *commands[COMMANDS_MAX];
    int64_t count = sim_chance(sim, sim->work_max != 0 ? 0.6 : 0.25) ? sim_draw(sim, 2, COMMANDS_MAX + 1) : 1;

    for (int64_t i = 0; i < count; i++)
        commands[i] = draw_command(rover->rovers);
    if (sim_chance(sim, 0.4))
        commands[sim_draw(sim, 0, count)] = NULL;
    make_call(rover, commands, count);
}

static void next_call_fire(struct event *event)
{
    struct rovers *rovers = (struct rovers *)event;
    struct sim *sim = rovers->sim;

    make_drawn_call(draw_rover(rovers));
    if (--rovers->calls_left > 0)
        event_schedule(sim, event, sim->now_us + sim_draw(sim, 0, GAP_US_MAX));
}

/* Turns the burst into changes of the large collection. */
static void aim_at_large(struct rovers *rovers)
{
    rovers->type = rovers->large;
    rovers->key = LARGE_KEY;
    rovers->read_share = 0.15;
}

static void stock_large(struct rovers *rovers)
{
    const char *const *stock = rovers->large->stock;
    char command[STOCK_TEXT_MAX];
    int size = snprintf(command, sizeof command, "%s", stock[0]);

    for (size_t words = 0; words < STOCK_WORDS; words += strlen(stock[1]) / 2)
        size += snprintf(command + size, sizeof command - (size_t)size, "%s", stock[1]);
    for (int i = 0; i < STOCKS_AT_ONCE; i++) {
        struct rover *rover = draw_rover(rovers);

        make_call(rover, (const char *const[]){command}, 1);
        rover->calls[rover->call_count - 1].is_stock = true;
    }
}

/* Lets one key expire soon, and turns the burst into reads of it. Returns how long the key lives. */
static int64_t aim_at_expiry(struct rovers *rovers)
{
    int64_t span_ms = sim_draw(rovers->sim, 2, SPAN_MS_MAX);
    char expire[24];

    rovers->key = sim_flip_coin();
    rovers->read_share = 0.9;
    snprintf(expire, sizeof expire, "PEXPIRE K %d", (int)span_ms);
    make_call(draw_rover(rovers), (const char *const[]){rovers->type->add, expire}, 2);
    return span_ms * 1000;
}

void rovers_call(struct rovers *rovers)
{
    struct sim *sim = rovers->sim;

    if (rovers->next_call.place != 0)
        return;
    rovers->type = sim_flip_coin() ? rovers->favourite : &TYPES[sim_draw(sim, 0, LENGTH(TYPES))];
    rovers->key = -1;
    rovers->read_share = 0.35;
    rovers->calls_left = sim_draw(sim, 2, BURST_MAX + 1);
    int64_t wait_us = 0;

    if (rovers->large != NULL && sim_flip_coin()) {
        aim_at_large(rovers);
        if (rovers->stocks < STOCKS_ENOUGH || sim_chance(sim, 0.1)) /* it may have been removed since */
            stock_large(rovers);
    } else if (sim_chance(sim, 0.25)) {
        wait_us = aim_at_expiry(rovers);
    }
    event_schedule(sim, &rovers->next_call, sim->now_us + wait_us);
}

void rovers_read_at(struct rovers *rovers, raft_id node)
{
    const char *const commands[] = {rovers->type->reads[0], NULL};

    rovers->read_share = 1;
    for (int i = 0; i < LENGTH(commands); i++) {
        go_to(&rovers->list[i], node);
        make_call(&rovers->list[i], &commands[i], 1);
    }
}

void rovers_write_at(struct rovers *rovers, raft_id node)
{
    struct rover *rover = &rovers->list[sim_draw(rovers->sim, 0, ROVERS)];

    go_to(rover, node);
    if (rovers->large != NULL)
        aim_at_large(rovers);
    rovers->read_share = 0.1;
    for (int64_t count = sim_draw(rovers->sim, 1, CALLS_MAX); count > 0; count--)
        make_drawn_call(rover);
}

void rovers_rest(struct rovers *rovers)
{
    if (rovers != NULL)
        event_cancel(rovers->sim, &rovers->next_call);
}

/* ---- All rovers ---- */

struct rovers *rovers_new(struct sim *sim, bool has_large)
{
    struct rovers *rovers = calloc(1, sizeof *rovers);

    assert(rovers != NULL);
    *rovers = (struct rovers){.next_call.fire = next_call_fire, .sim = sim};
    do
        rovers->type = rovers->favourite = &TYPES[sim_draw(sim, 0, LENGTH(TYPES))];
    while (sim->work_max != 0 && rovers->favourite->costly == NULL);
    while (has_large && (rovers->large == NULL || rovers->large->stock[0] == NULL))
        rovers->large = &TYPES[sim_draw(sim, 0, LENGTH(TYPES))];
    rovers->word_bytes = (int)sim_draw(sim, 2, (has_large ? LARGE_WORD_MAX : WORD_MAX) + 1);
    for (int i = 0; i < ROVERS; i++)
        rovers->list[i].rovers = rovers;
    sim->twin = twin_new();
    return rovers;
}

/* A member may be in two trees, or have a value. Its hash and its score take about 32 bytes. */
size_t rovers_large_bytes(const struct rovers *rovers)
{
    return rovers->large != NULL ? (size_t)(LARGE_STOCK * 5 / 4 * (2 * rovers->word_bytes + 32)) : 0;
}

void rovers_free(struct rovers *rovers)
{
    if (rovers == NULL)
        return;
    rovers_rest(rovers);
    for (int i = 0; i < ROVERS; i++)
        hang_up(&rovers->list[i]);
    twin_free(rovers->sim->twin);
    rovers->sim->twin = NULL;
    free(rovers);
}
