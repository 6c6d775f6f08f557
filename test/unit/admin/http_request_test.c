#include "admin/http_request.h"

#include <stdio.h>
#include <string.h>

#include "check.h"

static struct http_request request;

static int status_of(const char *text)
{
    request = (struct http_request){.status = 0};
    http_request_read(&request, (const uint8_t *)text, strlen(text));
    return request.status;
}

Test(http_request, the_forms_of_health_checks_find_their_page)
{
    static const char *const TEXTS[] = {
        "GET /leader HTTP/1.1\r\nHost: a\r\nEmpty:\r\nCookie: \xc3\xa4\t1\r\n folded\r\n\r\n",
        "OPTIONS /leader HTTP/1.0\r\n\r\n", "\r\nHEAD /leader?a=/b HTTP/1.0\n\nnonsense",
        "GET http://[::1]:8101/leader#top HTTP/1.1\r\n\r\n", "GET /leader\r\n\r\n"};
    for (size_t i = 0; i < sizeof TEXTS / sizeof *TEXTS; i++) {
        cr_assert_eq(status_of(TEXTS[i]), 200, "%s", TEXTS[i]);
        cr_assert(http_request_has_path(&request, "/leader") && !http_request_has_path(&request, "/"), "%s", TEXTS[i]);
    }
    cr_assert_eq(status_of("GET /leader HTTP/1.1\r\nHost: a\r\n\r"), 0);
}

Test(http_request, nonsense_is_refused_at_its_first_wrong_byte)
{
    static const char *const TEXTS[] = {"*",
                                        "\x16",
                                        "g",
                                        "PING\r\n",
                                        "AAAAAAAAAAAAAAAA",
                                        "GET key ",
                                        "GET \n",
                                        "GET /\x01",
                                        "GET / HTTP/x",
                                        "GET / HTTP/1.11",
                                        "GET / HTTP/1.1\rH",
                                        "GET / HTTP/1.1\n:",
                                        "GET / HTTP/1.1\nA\n",
                                        "GET / HTTP/1.1\nA: \x7f"};
    for (size_t i = 0; i < sizeof TEXTS / sizeof *TEXTS; i++)
        cr_assert_eq(status_of(TEXTS[i]), 400, "%s", TEXTS[i]);
    cr_assert_eq(status_of("POST / HTTP/1.1\r\n\r\n"), 405);
}

Test(http_request, the_url_and_the_headers_have_limits)
{
    static char text[HTTP_HEAD_BYTES_MAX + 100];
    for (int more = 0; more <= 1; more++) {
        snprintf(text, sizeof text, "GET /%0*d\n\n", HTTP_URL_BYTES_MAX - 2 + more, 0);
        cr_assert_eq(status_of(text), more ? 414 : 200);
        snprintf(text, sizeof text, "GET /\nA:%0*d\n\n", HTTP_HEAD_BYTES_MAX - 10 + more, 0);
        cr_assert_eq(status_of(text), more ? 400 : 200);
    }
}
