#include "admin/http_request.h"

#include <ctype.h>
#include <string.h>

#define VERSION "HTTP/0.0\n" /* each 0 stands for a digit */

static void refuse(struct http_request *request, int status, const char *problem)
{
    request->status = status;
    request->problem = problem;
}

static void begin_part(struct http_request *request, unsigned part)
{
    request->part = part;
    request->part_bytes = 0;
}

static void take_method(struct http_request *request, uint8_t byte)
{
    if (byte == ' ' && request->part_bytes > 0)
        begin_part(request, HTTP_IN_URL);
    else if ((isupper(byte) || byte == '-') && request->part_bytes + 1 < sizeof request->method)
        request->method[request->part_bytes++] = (char)byte;
    else if (byte != '\n' || request->part_bytes > 0) /* empty lines may come first */
        refuse(request, 400, "invalid HTTP method");
}

/* Returns the URL without its scheme and its host. */
static const char *path_of(const char *url)
{
    const char *scheme_end = url;
    while (isalpha((uint8_t)*scheme_end))
        scheme_end++;
    return scheme_end > url && strncmp(scheme_end, "://", 3) == 0 ? scheme_end + 3 + strcspn(scheme_end + 3, "/?#")
                                                                  : url;
}

static bool has_valid_url(const struct http_request *request)
{
    const char *url = request->url;
    return url[0] == '/' || url[0] == '*' || path_of(url) != url || strcmp(request->method, "CONNECT") == 0;
}

/* The version may be missing, as in HTTP/0.9. */
static void take_url(struct http_request *request, uint8_t byte)
{
    if (byte == ' ' && request->part_bytes == 0)
        return;
    if ((byte == ' ' || byte == '\n') && has_valid_url(request))
        begin_part(request, byte == ' ' ? HTTP_IN_VERSION : HTTP_IN_NAME);
    else if (byte == ' ' || iscntrl(byte))
        refuse(request, 400, "invalid URL");
    else if (request->part_bytes + 1 == sizeof request->url)
        refuse(request, 414, "the URL is too long");
    else
        request->url[request->part_bytes++] = (char)byte;
}

static void take_version(struct http_request *request, uint8_t byte)
{
    uint8_t expected = (uint8_t)VERSION[request->part_bytes];
    if (byte == ' ' && request->part_bytes == 0)
        return;
    if (expected == '0' ? !isdigit(byte) : byte != expected)
        refuse(request, 400, "invalid HTTP version");
    else if (byte == '\n')
        begin_part(request, HTTP_IN_NAME);
    else
        request->part_bytes++;
}

static void end_head(struct http_request *request)
{
    const char *method = request->method;
    if (strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0 || strcmp(method, "OPTIONS") == 0)
        request->status = 200;
    else
        refuse(request, 405, "use GET, HEAD or OPTIONS");
}

static void add_to_name(struct http_request *request, uint8_t byte)
{
    if (++request->part_bytes >= sizeof request->name)
        return;
    request->name[request->part_bytes - 1] = (char)tolower(byte);
    request->name[request->part_bytes] = '\0';
}

/* A line that begins with white space continues the value before it. */
static void take_name(struct http_request *request, uint8_t byte)
{
    if (request->part_bytes == 0 && byte == '\n')
        end_head(request);
    else if (request->part_bytes == 0 ? isblank(byte) : byte == ':')
        begin_part(request, HTTP_IN_VALUE);
    else if (isgraph(byte) && strchr("\"(),/:;<=>?@[\\]{}", byte) == NULL)
        add_to_name(request, byte);
    else
        refuse(request, 400, "invalid character in header");
}

static void take_value(struct http_request *request, uint8_t byte)
{
    if (byte == '\n')
        begin_part(request, HTTP_IN_NAME);
    else if (!isdigit(byte) && !isblank(byte) && strcmp(request->name, "content-length") == 0)
        refuse(request, 400, "invalid Content-Length");
    else if (iscntrl(byte) && byte != '\t')
        refuse(request, 400, "invalid character in header");
}

void http_request_read(struct http_request *request, const uint8_t *bytes, size_t size)
{
    static void (*const TAKE[])(struct http_request *, uint8_t) = {take_method, take_url, take_version, take_name,
                                                                   take_value};
    for (size_t i = 0; i < size && request->status == 0; i++) {
        if (++request->head_bytes > HTTP_HEAD_BYTES_MAX)
            refuse(request, 400, "the headers are too long");
        else if (request->needs_line_feed && bytes[i] != '\n')
            refuse(request, 400, "a CR lacks its LF");
        else if (bytes[i] != '\r')
            TAKE[request->part](request, bytes[i]);
        request->needs_line_feed = bytes[i] == '\r';
    }
}

bool http_request_has_path(const struct http_request *request, const char *path)
{
    const char *own = path_of(request->url);
    return strcspn(own, "?#") == strlen(path) && strncmp(own, path, strlen(path)) == 0;
}
