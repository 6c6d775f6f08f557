/* tracking_commands.c - CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO (tracking.h). */
#include "redis/commands/local_commands.h"
#include "redis/queue/queue.h"
#include "redis/waiting/tracking.h"
#include "resp/number.h"

#define PREFIXES_MAX       256 /* of one client, because each is compared with all others */
#define PREFIX_EXTRA_BYTES 16  /* that a prefix takes in the table */
#define PREFIX_BYTES_SHOWN 200

struct tracking_request {
    struct tracking_options options;
    struct text prefixes[PREFIXES_MAX];
    size_t prefix_count;
};

static bool refuse(struct session *session, const char *reason)
{
    reply_put_error(session_reply(session), "ERR %s", reason);
    return false;
}

/* ---- CLIENT TRACKING ---- */

static bool read_redirect(struct session *session, struct text word, int64_t *id)
{
    if (*id != 0)
        return refuse(session, "A client can only redirect to a single other client");
    if (!number_read(word, id))
        return refuse(session, "value is not an integer or out of range");
    const struct session *target = session_find(session->sessions, *id);
    return (target != NULL && target->is_sentinel == session->is_sentinel) ||
           refuse(session, "The client ID you want redirect to does not exist");
}

/* Reads the option at *at, and moves to its last word. */
static bool read_option(struct session *session, const struct text *words, size_t count, size_t *at,
                        struct tracking_request *request)
{
    struct text word = words[*at];
    struct tracking_options *options = &request->options;
    bool has_value = *at + 1 < count;
    if (text_is(word, "redirect") && has_value)
        return read_redirect(session, words[++*at], &options->redirect);
    if (text_is(word, "prefix") && has_value) {
        if (request->prefix_count == PREFIXES_MAX)
            return refuse(session, "too many prefixes");
        request->prefixes[request->prefix_count++] = words[++*at];
        return true;
    }
    bool *flag = text_is(word, "bcast")    ? &options->is_broadcast
                 : text_is(word, "optin")  ? &options->opts_in
                 : text_is(word, "optout") ? &options->opts_out
                 : text_is(word, "noloop") ? &options->skips_own
                                           : NULL;
    if (flag == NULL)
        return refuse(session, "syntax error");
    *flag = true;
    return true;
}

static bool check_modes(struct session *session, const struct tracking_request *request)
{
    const struct tracking_options *wanted = &request->options;
    const struct tracking_options *present = session->tracker != NULL ? &session->tracker->options : NULL;
    if (!wanted->is_broadcast && request->prefix_count > 0)
        return refuse(session, "PREFIX option requires BCAST mode to be enabled");
    if (present != NULL && present->is_broadcast != wanted->is_broadcast)
        return refuse(session, "You can't switch BCAST mode on/off before disabling tracking for this client, and then "
                               "re-enabling it with a different mode.");
    if (wanted->is_broadcast && (wanted->opts_in || wanted->opts_out))
        return refuse(session, "OPTIN and OPTOUT are not compatible with BCAST");
    if (wanted->opts_in && wanted->opts_out)
        return refuse(session, "You can't specify both OPTIN mode and OPTOUT mode");
    if (present != NULL && ((wanted->opts_in && present->opts_out) || (wanted->opts_out && present->opts_in)))
        return refuse(session, "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then "
                               "re-enabling it with a different mode.");
    return true;
}

static int shown_size(struct text prefix)
{
    return prefix.size < PREFIX_BYTES_SHOWN ? (int)prefix.size : PREFIX_BYTES_SHOWN;
}

static bool check_apart(struct session *session, struct text prefix, struct text other, const char *which)
{
    size_t size = prefix.size < other.size ? prefix.size : other.size;
    if (!text_equals((struct text){prefix.bytes, size}, (struct text){other.bytes, size}))
        return true;
    reply_put_error(session_reply(session),
                    "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single client must not overlap.",
                    shown_size(prefix), (const char *)prefix.bytes, which, shown_size(other),
                    (const char *)other.bytes);
    return false;
}

static bool check_prefixes(struct session *session, const struct tracking_request *request)
{
    const struct tree *known = session->tracker != NULL ? &session->tracker->prefixes : &(struct tree){.root = NULL};
    size_t bytes = 0;
    for (size_t i = 0; i < request->prefix_count; i++) {
        for (size_t j = 0; j < known->tally.count; j++)
            if (!check_apart(session, request->prefixes[i], tree_at(known, j).name, "an existing"))
                return false;
        for (size_t j = i + 1; j < request->prefix_count; j++)
            if (!check_apart(session, request->prefixes[i], request->prefixes[j], "another provided"))
                return false;
        bytes += request->prefixes[i].size + PREFIX_EXTRA_BYTES;
    }
    return (known->tally.count + request->prefix_count <= PREFIXES_MAX &&
            tracking_has_room(session->sessions, bytes)) ||
           bytes == 0 || refuse(session, "too many prefixes");
}

static bool turn_on(struct session *session, const struct tracking_request *request)
{
    if (!check_modes(session, request) || !check_prefixes(session, request))
        return false;
    tracking_begin(session, request->options);
    if (request->options.is_broadcast && request->prefix_count == 0)
        tracking_add_prefix(session, text_from(""));
    for (size_t i = 0; i < request->prefix_count; i++)
        tracking_add_prefix(session, request->prefixes[i]);
    return true;
}

void run_client_tracking(struct session *session, const struct text *arguments, size_t count)
{
    struct tracking_request request = {.prefix_count = 0};
    for (size_t at = 3; at < count; at++)
        if (!read_option(session, arguments, count, &at, &request))
            return;
    bool is_on = text_is(arguments[2], "on");
    if (text_is(arguments[2], "off") || (is_on && session->is_sentinel)) /* it has no keys, but rueidis asks it, too */
        tracking_end(session);
    else if (is_on ? !turn_on(session, &request) : !refuse(session, "syntax error"))
        return;
    reply_put_simple(session_reply(session), "OK");
}

/* ---- The others ---- */

void run_client_caching(struct session *session, const struct text *arguments, size_t count)
{
    (void)count;
    struct tracker *tracker = session->tracker;
    bool is_yes = text_is(arguments[2], "yes");
    if (tracker == NULL) {
        refuse(session, "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT "
                        "mode enabled");
    } else if (!is_yes && !text_is(arguments[2], "no")) {
        refuse(session, "syntax error");
    } else if (is_yes ? !tracker->options.opts_in : !tracker->options.opts_out) {
        reply_put_error(session_reply(session),
                        "ERR CLIENT CACHING %s is only valid when tracking is enabled in %s mode.",
                        is_yes ? "YES" : "NO", is_yes ? "OPTIN" : "OPTOUT");
    } else {
        /* EXEC notes all its keys at the end. So a NO in a transaction would also hit the reads before it. */
        if (session->command->run == run_client_caching)
            tracker->caching = CACHING_NEXT;
        else if (is_yes)
            tracker->caching = CACHING_PRESENT;
        reply_put_simple(session_reply(session), "OK");
    }
}

void run_client_getredir(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    reply_put_integer(session_reply(session), tracking_redirect_of(session));
}

static void put_flags(struct session *session, const struct tracker *tracker)
{
    const struct tracking_options *options = &tracker->options;
    bool is_marked = tracker->caching != CACHING_NONE;
    const char *const flags[] = {
        session->tracker != NULL ? "on" : "off", options->is_broadcast ? "bcast" : NULL,
        options->opts_in ? "optin" : NULL,       options->opts_in && is_marked ? "caching-yes" : NULL,
        options->opts_out ? "optout" : NULL,     options->opts_out && is_marked ? "caching-no" : NULL,
        options->skips_own ? "noloop" : NULL,    tracker->has_lost_target ? "broken_redirect" : NULL};
    size_t count = 0;
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
        count += flags[i] != NULL;
    reply_put_set(session_reply(session), count, session_is_resp3(session));
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
        if (flags[i] != NULL)
            reply_put_text(session_reply(session), flags[i]);
}

void run_client_trackinginfo(struct session *session, const struct text *arguments, size_t count)
{
    (void)arguments, (void)count;
    struct mailraft_buffer *reply = session_reply(session);
    const struct tracker *tracker = session->tracker != NULL ? session->tracker : &(struct tracker){.number = 0};
    reply_put_map(reply, 3, session_is_resp3(session));
    reply_put_text(reply, "flags");
    put_flags(session, tracker);
    reply_put_text(reply, "redirect");
    reply_put_integer(reply, tracking_redirect_of(session));
    reply_put_text(reply, "prefixes");
    reply_put_array(reply, tracker->prefixes.tally.count);
    for (size_t i = 0; i < tracker->prefixes.tally.count; i++) {
        struct text prefix = tree_at(&tracker->prefixes, i).name;
        reply_put_bulk(reply, prefix.bytes, prefix.size);
    }
}
