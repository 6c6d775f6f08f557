#include "admin/http.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "admin/http_request.h"
#include "admin/space.h"
#include "admin/survey.h"
#include "base/clock.h"
#include "base/memory.h"

#define OUTPUT_BYTES (1024 * 1024) /* more than any page has */
#define STALL_US     5000000

#define TEXT "text/plain; charset=utf-8"

static const struct page {
    const char *path, *type;
    page_function *put;
} PAGES[] = {
    {"/", "text/html; charset=utf-8", page_home},
    {"/cluster", "application/json", page_cluster},
    {"/leader", TEXT, page_leader},
    {"/primary", TEXT, page_leader},
    {"/replica", TEXT, page_replica},
    {"/livez", TEXT, page_livez},
    {"/readyz", TEXT, page_readyz},
    {"/healthz", TEXT, page_healthz},
    {"/status", "application/json", page_status},
    {"/metrics", "text/plain; version=0.0.4; charset=utf-8", page_metrics},
    {NULL, NULL, NULL},
};

struct http {
    struct facts facts;
    struct status *status; /* the newest that was taken from the board */
    struct pile *pile;     /* stays empty */
    struct clients *clients;
};

struct visit { /* a connection and its request */
    struct http *http;
    struct connection *connection;
    struct http_request request;
    bool is_answered;
};

/* ---- Answers ---- */

static const char *phrase_of(int code)
{
    switch (code) {
    case 200:
        return "OK";
    case 400:
        return "Bad Request";
    case 404:
        return "Not Found";
    case 405:
        return "Method Not Allowed";
    case 414:
        return "URI Too Long";
    default:
        return "Service Unavailable";
    }
}

/* Sends the answer, frees its body, and closes the connection. */
static void send_answer(struct visit *visit, int code, const char *type, struct mailraft_buffer *body)
{
    struct mailraft_buffer head = {.bytes = NULL};
    if (strcmp(visit->request.method, "OPTIONS") == 0) /* load balancers want only the code */
        buffer_clear(body);
    buffer_print(&head,
                 "HTTP/1.1 %d %s\r\nContent-Type: %s\r\nContent-Length: %zu\r\nAllow: GET, HEAD, OPTIONS\r\n"
                 "X-Content-Type-Options: nosniff\r\nCache-Control: no-store\r\nConnection: close\r\n\r\n",
                 code, phrase_of(code), type, body->size);
    visit->is_answered = true;
    connection_send(visit->connection, &head);
    if (strcmp(visit->request.method, "HEAD") != 0)
        connection_send(visit->connection, body);
    connection_close(visit->connection);
    buffer_fini(&head);
    buffer_fini(body);
}

static void refuse(struct visit *visit, int code, const char *reason)
{
    struct mailraft_buffer body = {.bytes = NULL};
    buffer_print(&body, "%s\n", reason);
    for (const struct page *page = PAGES; code == 404 && page->path != NULL; page++)
        buffer_print(&body, "%s\n", page->path);
    send_answer(visit, code, TEXT, &body);
}

static void serve(struct visit *visit, const struct page *page)
{
    struct http *http = visit->http;
    struct mailraft_buffer body = {.bytes = NULL};
    struct status *newer = atomic_exchange(&http->facts.board->status, NULL);
    if (newer != NULL) {
        memory_free(http->status);
        http->status = newer;
    }
    http->facts.status = http->status;
    http->facts.free_bytes = space_bytes(http->facts.space);
    http->facts.verbose =
        strstr(visit->request.url, "?verbose") != NULL || strstr(visit->request.url, "&verbose") != NULL;
    const char *term = strstr(visit->request.url, "?term=");
    http->facts.term = term != NULL ? strtoull(term + strlen("?term="), NULL, 10) : 0;
    send_answer(visit, page->put(&http->facts, &body), page->type, &body);
}

/* ---- Requests ---- */

static size_t take_bytes(void *context, const uint8_t *bytes, size_t size, size_t *wanted)
{
    struct visit *visit = context;
    const struct page *page = PAGES;
    (void)wanted;
    http_request_read(&visit->request, bytes, size);
    if (visit->request.status == 0 || visit->is_answered)
        return size;
    while (page->path != NULL && !http_request_has_path(&visit->request, page->path))
        page++;
    if (visit->request.status != 200)
        refuse(visit, visit->request.status, visit->request.problem);
    else if (page->path == NULL)
        refuse(visit, 404, "unknown page; the pages are:");
    else
        serve(visit, page);
    return size;
}

/* ---- Connections ---- */

static void *opened(void *context, struct connection *connection, const char *peer, const char *local)
{
    (void)peer, (void)local;
    struct visit *visit = memory_new(sizeof *visit);
    visit->http = context;
    visit->connection = connection;
    return visit;
}

static void ended(void *context)
{
    const struct visit *visit = context;
    connection_close(visit->connection);
}

static bool is_unanswered(void *context)
{
    const struct visit *visit = context;
    return !visit->is_answered;
}

static void do_nothing(void *context)
{
    (void)context;
}

static int64_t never(void *context)
{
    (void)context;
    return CLOCK_NEVER;
}

struct http *http_start(struct clients_settings settings, const struct facts *facts, struct log *log,
                        struct mailraft_error *err)
{
    struct http *http = memory_new(sizeof *http);
    *http = (struct http){.facts = *facts, .status = memory_new(sizeof *http->status), .pile = pile_new()};
    http->facts.started_us = clock_wall_us();
    http->facts.survey = survey_new();
    http->status->role = "STARTING";
    settings.connections_max = HTTP_CONNECTIONS_MAX;
    settings.output_bytes_max = OUTPUT_BYTES;
    settings.output_total_max = HTTP_CONNECTIONS_MAX * OUTPUT_BYTES;
    settings.client_stall_us = STALL_US;
    const struct clients_calls calls = {.context = http,
                                        .opened = opened,
                                        .bytes = take_bytes,
                                        .ended = ended,
                                        .drained = do_nothing,
                                        .closed = memory_free,
                                        .gathered = do_nothing,
                                        .deadline_us = never,
                                        .stopping = do_nothing,
                                        .must_log_in = is_unanswered};
    http->clients = clients_open(&settings, &calls, http->pile, log, err);
    if (http->clients != NULL && clients_start(http->clients, err))
        return http;
    http_stop(http);
    return NULL;
}

void http_stop(struct http *http)
{
    if (http == NULL)
        return;
    if (http->clients != NULL)
        clients_stop(http->clients, 0);
    clients_free(http->clients);
    survey_free(http->facts.survey);
    pile_free(http->pile);
    memory_free(http->status);
    memory_free(http);
}
