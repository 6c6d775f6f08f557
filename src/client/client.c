#include "client/client.h"

#include <errno.h>

#include "base/memory.h"
#include "client/remote.h"

struct node_client {
    struct client_settings settings;
    struct remote remote;
    bool is_connected;
};

struct node_client *client_new(const struct client_settings *settings, struct mailraft_error *err)
{
    struct node_client *client = memory_new(sizeof *client);
    client->settings = *settings;
    remote_init(&client->remote, settings, err);
    if (!client->remote.failed)
        return client;
    client_free(client);
    return NULL;
}

void client_free(struct node_client *client)
{
    if (client == NULL)
        return;
    remote_close(&client->remote);
    memory_free(client);
}

/* Sends a command once, and copies its reply. Disconnects after an error. */
static bool exchange(struct node_client *client, const char *const *words, struct client_reply *reply)
{
    struct answer answer = remote_ask(&client->remote, words);
    client->is_connected = !client->remote.failed;
    if (!client->is_connected) {
        remote_disconnect(&client->remote);
        return false;
    }
    reply->type = answer.type;
    buffer_clear(&reply->bytes);
    mailraft_buffer_put(&reply->bytes, answer.text.bytes, answer.text.size);
    mailraft_buffer_put(&reply->bytes, "", 1);
    reply->bytes.size--;
    return true;
}

bool client_ask(struct node_client *client, const char *const *words, struct client_reply *reply,
                struct mailraft_error *err)
{
    client->remote.err = err;
    if (client->is_connected) {
        if (exchange(client, words, reply))
            return true;
        if (err->os_errno == EAGAIN)
            return false;
    }
    remote_connect(&client->remote, &client->settings);
    return exchange(client, words, reply);
}
