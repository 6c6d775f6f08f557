/* contact.h - finds the cluster, and talks to one of its nodes at a time.
 *
 * Finding:   the first of these counts: --url, --config, $MAILRAFT_URL, ./mailraft.json, /etc/mailraft/mailraft.json,
 *            and 127.0.0.1:6379. With both --url and --config, the config supplies what the URL lacks. A config that
 *            was not named is never used with a URL, so its password does not reach a foreign server.
 * Errors:    in tool->err. CONFIG_ERROR for options and files. SERVER_ERROR if the login is refused, or if the server
 *            is not of the config's cluster, or no mailraft (os_errno is ENOTSUP). NETWORK_ERROR if no node answers.
 *            An error that a node answers with is a reply, and not an error of the call. */
#ifndef TOOL_CONTACT_H
#define TOOL_CONTACT_H

#include "client/remote.h"
#include "client/url.h"
#include "mailraftd/config.h"
#include "config/secret_file.h"
#include "tool/tool.h"

#define CONTACT_ADDRESSES_MAX (2 * MEMBERS_MAX + 3) /* of the config, of the cluster, and further ones of our node */
#define NO_MEMBER             "ERR this node is not a member" /* begins an error of RAFT */

extern const struct tool_option CONTACT_OPTIONS[];

struct candidate {
    struct address address;
    raft_id id;      /* of the member; 0: not known */
    bool is_learned; /* from the cluster, and not from the user or the config */
};

struct contact {
    char *named_url;          /* from contact_add(), or else --url; NULL: none */
    struct contact *previous; /* the one that contact_add() has replaced */
    struct config *config;    /* NULL: none is used. Its credentials are not open */
    bool knows_id;            /* otherwise the config was read as that of its first member */

    /* How to call the node that is in use, or is tried next. A subcommand may copy this for a client of its own, and
     * may change the limits of time before it connects. */
    struct client_settings settings;
    struct candidate candidates[CONTACT_ADDRESSES_MAX]; /* the nodes to try; this machine's is the first */
    int address_count, current;

    struct remote remote;
    bool is_connected;
    const char *cluster_name; /* that a node must have; NULL: any, because the user has named its address */
    uint64_t connection_count;
    struct mailraft_error own_refusal; /* why the config's own node has turned us away; no class: it has not */

    /* The settings point into these. */
    struct url url;
    struct secret_file passwords;
    struct secret_file accepted; /* those of the last login, because their file may change before the nodes do */
};

/* Reads the options, the config and the password, without calling a node. Later calls return the same result, which
 * belongs to the frame. Returns NULL after an error. */
struct contact *contact_find(struct tool *tool);
void contact_free(struct contact *contact); /* NULL is fine */

/* Makes a contact for a further server, as if --url named it. The earlier results stay valid. */
struct contact *contact_add(struct tool *tool, char *url);

bool contact_has_url(const struct tool *tool); /* whether the user has named one; call it after contact_find() */

#define CONTACT_NO_CONFIG "this command needs a node's config file; pass it with --config"

/* Returns the config of this machine's node, for its data_dir. Fails if there is none, or if its id is not known. Reads
 * no password. The credentials are not open. */
struct config *contact_local_config(struct tool *tool);

/* Returns the connection in use. If there is none, tries each node once, and takes the first that answers. The login
 * is done, and the errors of the connection go to tool->err. Returns NULL after an error. A password that has
 * changed in its file since an earlier connection is read again. */
struct remote *contact_connect(struct tool *tool);

void contact_advise(struct tool *tool); /* appends a missing option to the error of a connection, if it can guess one */

/* Closes the connection, if there is one. The next attempt begins with another node. */
void contact_move_on(struct tool *tool);

/* Adds a node to those that are tried, unless the user has named the only one with --node. */
void contact_learn(struct tool *tool, raft_id id, const struct address *address);

/* Stops trying former members and their former addresses. roster: as in roster.h, from a node that has a leader. */
void contact_forget(struct tool *tool, const struct json_object *roster);

/* Sends a command once, whose words end with NULL, and returns its whole reply (client/remote.h). If the connection
 * fails, moves on, and returns the type 0. The command may have been executed in that case. */
struct answer contact_ask(struct tool *tool, const char *const *words);

/* Takes the reply to a command that the caller has put into the connection in use, as contact_ask() does. */
struct answer contact_take(struct tool *tool);

/* Sends a command that may be repeated. Asks the other nodes if a connection fails, or if a node has no leader or is no
 * member. An error in the reply is raised here. Returns the type 0 after any error. */
struct answer contact_query(struct tool *tool, const char *const *words);

#endif
