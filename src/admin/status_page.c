/* status_page.c - the page /, which is made of status_page.html, status_page.css and status_page.js.
 *
 * The assembler embeds these files. The page's security policy allows only this style and this script, by their
 * hashes, and requests to the node itself. */
#include <sodium.h>
#include <string.h>

#include "admin/pages.h"

#define EMBED(Name, Path)                                                                                              \
    __asm__(".pushsection .rodata\n" #Name ":\n.incbin \"" Path "\"\n.byte 0\n.popsection");                           \
    extern const char(Name)[] __attribute__((visibility("hidden")))

EMBED(STATUS_PAGE_HTML, "src/admin/status_page.html");
EMBED(STATUS_PAGE_CSS, "src/admin/status_page.css");
EMBED(STATUS_PAGE_JS, "src/admin/status_page.js");

static void put_permission(struct mailraft_buffer *body, const char *kind, const char *text)
{
    uint8_t hash[crypto_hash_sha256_BYTES];
    char base64[sodium_base64_ENCODED_LEN(crypto_hash_sha256_BYTES, sodium_base64_VARIANT_ORIGINAL)];
    crypto_hash_sha256(hash, (const uint8_t *)text, strlen(text));
    buffer_print(body, "; %s-src 'sha256-%s'", kind,
                 sodium_bin2base64(base64, sizeof base64, hash, sizeof hash, sodium_base64_VARIANT_ORIGINAL));
}

static void put_element(struct mailraft_buffer *body, const char *tag, const char *text)
{
    buffer_print(body, "<%s>", tag);
    mailraft_buffer_put(body, text, strlen(text));
    buffer_print(body, "</%s>\n", tag);
}

int page_home(const struct facts *facts, struct mailraft_buffer *body)
{
    (void)facts;
    buffer_print(body, "<!doctype html>\n<html lang=\"en\">\n<meta http-equiv=\"Content-Security-Policy\" content=\""
                       "default-src 'none'; base-uri 'none'; form-action 'none'; connect-src 'self'; img-src data:; "
                       "require-trusted-types-for 'script'");
    put_permission(body, "style", STATUS_PAGE_CSS);
    put_permission(body, "script", STATUS_PAGE_JS);
    buffer_print(body, "\">\n");
    put_element(body, "style", STATUS_PAGE_CSS);
    mailraft_buffer_put(body, STATUS_PAGE_HTML, strlen(STATUS_PAGE_HTML));
    put_element(body, "script", STATUS_PAGE_JS);
    return 200;
}
