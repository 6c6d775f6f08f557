#include "raft/repair/room.h"

#include <stdio.h>

#include "raft/server.h"

/* A member that does not answer has no room for us. */
static enum mailraft_room room_of(const struct server *server, int position)
{
    if (position == server->self)
        return server->room.own;
    return server_is_answered(server, position) ? server->peers[position].room : MAILRAFT_ROOM_LAST;
}

/* Logs which members are short of room, as "1,3". */
static void log_decision(const struct server *server)
{
    char list[MEMBERS_MAX * 12] = "";
    size_t length = 0;
    for (int i = 0; i < server->peer_count; i++)
        if (quorum_is_voter(server, i) && room_of(server, i) != MAILRAFT_ROOM_ENOUGH)
            length += (size_t)snprintf(list + length, sizeof list - length, "%s%d", length > 0 ? "," : "",
                                       server->peers[i].id);
    if (server->room.clients == MAILRAFT_ROOM_ENOUGH)
        log_info(server->log, "Clients can write again: enough disks have room");
    else
        log_warn(server->log, "Clients can only %s: too few disks have room short=%s",
                 server->room.clients == MAILRAFT_ROOM_SHORT ? "read and delete" : "read", list);
}

/* Returns whether the room has changed. Then the watcher gets a new status. */
static bool set_least(struct server *server, enum mailraft_room least)
{
    bool has_changed = least != server->room.least;
    server->room.least = least;
    server->routing.members_changed |= has_changed;
    return has_changed;
}

void room_heard(struct server *server)
{
    set_least(server, server->message->room);
}

/* A higher value means less room. */
static void find_least(struct server *server)
{
    enum mailraft_room least = server->room.own;
    for (int i = 0; i < server->peer_count; i++)
        if (i != server->self && quorum_is_voter(server, i) && server_is_answered(server, i) &&
            server->peers[i].room > least)
            least = server->peers[i].room;
    if (set_least(server, least))
        server->heartbeats.due_us = server->now_us;
}

void room_decide(struct server *server)
{
    find_least(server);
    int64_t room[PEERS_MAX]; /* the more, the higher */
    for (int i = 0; i < server->peer_count; i++)
        room[i] = MAILRAFT_ROOM_LAST - (int)room_of(server, i);
    int64_t reached = quorum_reached(server, room);
    enum mailraft_room decided = server->room.own;
    if (server->room.own != MAILRAFT_ROOM_LAST && reached != QUORUM_NONE)
        decided = (enum mailraft_room)(MAILRAFT_ROOM_LAST - reached);
    if (decided == server->room.clients)
        return;
    server->room.clients = decided;
    server->room.clients_since_us = server->now_us;
    log_decision(server);
}

void room_note(struct server *server)
{
    const struct letter *letter = server->letter;
    server->room.own = letter->room;
    server->room.own_since_us = server->now_us;
    if (letter->error != NULL)
        log_warn(server->log, "Couldn't make the log's next file ahead: %s", letter->error->message);
    if (letter->room == MAILRAFT_ROOM_ENOUGH)
        log_info(server->log, "Made the log's next file: the disk has room again");
    if (letter->room == MAILRAFT_ROOM_LAST)
        log_warn(server->log, "The log's last file is nearly full, and there is no room for another");
    if (server->role == LEADER)
        room_decide(server);
}

void room_answered(struct server *server)
{
    const struct message *answer = server->message;
    struct peer *peer = &server->peers[server_find(server, answer->server_id)];
    if (!answer->entries_appended || answer->room == peer->room)
        return;
    peer->room = answer->room;
    room_decide(server);
}
