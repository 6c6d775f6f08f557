/* http_fuzz.c - reads a request to the port for health checks (admin/http_request.h). The result must be the same
 * whether the bytes come at once or one by one.
 *
 * Input: the bytes. */
#include "fuzz.h"

#include <string.h>

#include "admin/http_request.h"

FUZZ_MARK(page, "a request for a page");
FUZZ_MARK(refused, "a request that is refused");

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    struct http_request whole = {.status = 0}, pieces = {.status = 0};
    http_request_read(&whole, bytes, size);
    for (size_t i = 0; i < size; i++)
        http_request_read(&pieces, bytes + i, 1);
    assert(whole.status == pieces.status);
    assert(whole.method[sizeof whole.method - 1] == '\0' && whole.url[sizeof whole.url - 1] == '\0');
    assert(strcmp(whole.url, pieces.url) == 0);
    assert((whole.problem != NULL) == (whole.status >= 400));
    if (whole.status == 200 && http_request_has_path(&whole, "/leader")) {
        assert(memmem(bytes, size, "/leader", strlen("/leader")) != NULL);
        fuzz_reach(page);
    }
    if (whole.status >= 400)
        fuzz_reach(refused);
    return 0;
}
