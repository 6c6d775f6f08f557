/* status_page.c - the page /, which is made of status_page.html, status_page.css and status_page.js.
 *
 * The compiler embeds these files. The page's security policy allows only this style and this script, by their
 * hashes, and requests to the node itself. */
#include <sodium.h>

#include "admin/pages.h"

static const uint8_t STATUS_PAGE_HTML[] = {
#embed "status_page.html"
};
static const uint8_t STATUS_PAGE_CSS[] = {
#embed "status_page.css"
};
static const uint8_t STATUS_PAGE_JS[] = {
#embed "status_page.js"
};

static void put_permission(struct mailraft_buffer *body, const char *kind, const uint8_t *text, size_t size)
{
    uint8_t hash[crypto_hash_sha256_BYTES];
    char base64[sodium_base64_ENCODED_LEN(crypto_hash_sha256_BYTES, sodium_base64_VARIANT_ORIGINAL)];
    crypto_hash_sha256(hash, text, size);
    buffer_print(body, "; %s-src 'sha256-%s'", kind,
                 sodium_bin2base64(base64, sizeof base64, hash, sizeof hash, sodium_base64_VARIANT_ORIGINAL));
}

static void put_element(struct mailraft_buffer *body, const char *tag, const uint8_t *text, size_t size)
{
    buffer_print(body, "<%s>", tag);
    mailraft_buffer_put(body, text, size);
    buffer_print(body, "</%s>\n", tag);
}

int page_home(const struct facts *, struct mailraft_buffer *body)
{
    buffer_print(body, "<!doctype html>\n<html lang=\"en\">\n<meta http-equiv=\"Content-Security-Policy\" content=\""
                       "default-src 'none'; base-uri 'none'; form-action 'none'; connect-src 'self'; img-src data:; "
                       "require-trusted-types-for 'script'");
    put_permission(body, "style", STATUS_PAGE_CSS, sizeof STATUS_PAGE_CSS);
    put_permission(body, "script", STATUS_PAGE_JS, sizeof STATUS_PAGE_JS);
    buffer_print(body, "\">\n");
    put_element(body, "style", STATUS_PAGE_CSS, sizeof STATUS_PAGE_CSS);
    mailraft_buffer_put(body, STATUS_PAGE_HTML, sizeof STATUS_PAGE_HTML);
    put_element(body, "script", STATUS_PAGE_JS, sizeof STATUS_PAGE_JS);
    return 200;
}
