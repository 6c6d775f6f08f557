/* http_request.h - reads the head of one HTTP/1.x request (RFC 9112), byte by byte and without allocating.
 *
 * Headers are checked and thrown away, so none is required, not even Host. Lines may end with a bare LF. A body is
 * never read, because each connection ends after one answer. */
#ifndef ADMIN_HTTP_REQUEST_H
#define ADMIN_HTTP_REQUEST_H

#include <stddef.h>
#include <stdint.h>

#define HTTP_URL_BYTES_MAX  1024 /* with the final zero */
#define HTTP_HEAD_BYTES_MAX (80 * 1024)

struct http_request {    /* all zeros at first */
    int status;          /* 0: the head is not complete yet. 200: it is valid. Otherwise the code of the refusal ... */
    const char *problem; /* ... and its reason, a constant */
    char method[16];
    char url[HTTP_URL_BYTES_MAX];

    /* Only http_request.c uses the rest. */
    enum { HTTP_IN_METHOD, HTTP_IN_URL, HTTP_IN_VERSION, HTTP_IN_NAME, HTTP_IN_VALUE } part;
    size_t part_bytes, head_bytes;
    char name[16]; /* the beginning of the present header's name */
    bool needs_line_feed;
};

/* Takes the next bytes. Ignores those that come after the status is set. */
void http_request_read(struct http_request *request, const uint8_t *bytes, size_t size);

/* Returns whether the URL has this path, whatever its host and its query are. */
bool http_request_has_path(const struct http_request *request, const char *path);

#endif
