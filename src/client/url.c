#include "client/url.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net/stream.h"

/* Copies a part of a URL, and replaces each %XX by its byte. Returns false if it is too long. */
static bool decode(const char *from, const char *end, char *to, size_t room)
{
    size_t size = 0;
    for (; from < end && size + 1 < room; size++) {
        bool is_code = *from == '%' && end - from > 2 && isxdigit((uint8_t)from[1]) && isxdigit((uint8_t)from[2]);
        to[size] = (char)(is_code ? strtol((char[]){from[1], from[2], '\0'}, NULL, 16) : *from);
        from += is_code ? 3 : 1;
    }
    to[size] = '\0';
    return from == end;
}

static bool read_login(struct url *url, const char *login, const char *end)
{
    const char *colon = memchr(login, ':', (size_t)(end - login));
    return decode(login, colon != NULL ? colon : end, url->user, sizeof url->user) &&
           (colon == NULL || decode(colon + 1, end, url->password, sizeof url->password));
}

static bool read_address(struct url *url, const char *text, struct mailraft_error *err)
{
    char whole[ADDRESS_TEXT_MAX + 8];
    int length = (int)strcspn(text, "/");
    const char *colon = memrchr(text, ':', (size_t)length), *bracket = memchr(text, ']', (size_t)length);
    url->path = text + length + (text[length] == '/');
    snprintf(whole, sizeof whole, "%.*s%s", length, text, colon != NULL && colon > bracket ? "" : ":6379");
    return address_parse(whole, &url->address) ||
           error_raise(err, &CONFIG_ERROR, "the URL needs a host, optionally followed by a port from 1 to 65535");
}

static bool read_socket(struct url *url, const char *text, struct mailraft_error *err)
{
    url->path = "";
    return (text[0] != '\0' && decode(text, text + strlen(text), url->address.host, UNIX_PATH_BYTES)) ||
           error_raise(err, &CONFIG_ERROR, "unix:// needs the path of a socket, of at most %d bytes",
                       UNIX_PATH_BYTES - 1);
}

/* Returns the @ behind the login, or NULL. The path of a socket may have one, too. rest: what follows "://". */
static char *end_of_login(const char *rest)
{
    return rest[0] == '/' ? NULL : strrchr(rest, '@');
}

bool url_parse(const char *text, struct url *url, struct mailraft_error *err)
{
    *url = (struct url){.has_tls = strncmp(text, "rediss://", 9) == 0};
    bool is_socket = strncmp(text, "unix://", 7) == 0;
    if (!url->has_tls && !is_socket && strncmp(text, "redis://", 8) != 0)
        return error_raise(err, &CONFIG_ERROR, "a URL must begin with redis://, rediss:// or unix://");
    const char *rest = strchr(text, '/') + 2, *at = end_of_login(rest);
    if (at != NULL && !read_login(url, rest, at))
        return error_raise(err, &CONFIG_ERROR, "the user name or password in the URL is too long");
    rest = at != NULL ? at + 1 : rest;
    return is_socket ? read_socket(url, rest, err) : read_address(url, rest, err);
}

void url_hide_password(char *text)
{
    char *rest = strstr(text, "://"), *at = rest != NULL ? end_of_login(rest + 3) : NULL;
    char *colon = rest != NULL ? strchr(rest + 1, ':') : NULL;
    if (colon != NULL && at != NULL && colon < at)
        memset(colon + 1, '*', (size_t)(at - colon - 1));
    for (char *value = text; (value = strcasestr(value, "password=")) != NULL;) {
        value += strlen("password=");
        memset(value, '*', strcspn(value, " "));
    }
}
