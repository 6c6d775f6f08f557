#include "config/placeholder.h"

#include <stdint.h>
#include <string.h>

#include "check.h"
#include "config/config_keys.h"

/* texts: separated by line ends. */
static void check_all(const char *texts, bool expected)
{
    while (*texts != '\0') {
        char text[CONFIG_SECRET_MAX + 1] = "";
        size_t length = strcspn(texts, "\n");
        memcpy(text, texts, length);
        cr_assert(placeholder_matches(text) == expected, "wrong for %s", text);
        texts += length + (texts[length] != '\0');
    }
}

Test(placeholder, variables_that_nothing_has_expanded_match)
{
    check_all("${X}\n${MyVar}\n${SECRET:-fallback}\nraft-${STAGE}-secret\n\"${SECRET}\"\n$X\n$K8S_SECRET_2\n$(X)\n"
              "$(cat /run/secrets/raft)\n{{ x }}\n{{.Values.raft | quote}}\n%X%\n<x>\n<Your Secret Here>",
              true);
}

Test(placeholder, comments_and_stock_words_match)
{
    check_all("# put the secret here\nchangeme\nChangeMe123!\nCHANGE_ME\nREPLACE_WITH_32_BYTES\npassword\nTODO", true);
}

Test(placeholder, chosen_secrets_do_not_match)
{
    check_all("0123456789abcdef0123456789abcdef\nsesame, and long enough\nexchange-medal-oyster-vivid\n"
              "change-medal-oyster-vivid\n$kT9vQx2LmZ7pRw4\n$a3f9c07be1d24f68\n#kT9vQx2LmZ7pRw4\n"
              "$2b$12$R9h/cIPz0gi.URNNX3kh2O\nsecret-a3f9c07be1d24f68\npassword80417253961",
              false);
}

Test(placeholder, random_secrets_do_not_match)
{
#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
    static const char *const ALPHABETS[] = {"0123456789abcdef", ALPHANUMERIC "+/", ALPHANUMERIC "-_",
                                            ALPHANUMERIC "!@#$%^&*", ALPHANUMERIC "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"};
    uint64_t state = 1;
    for (size_t i = 0; i < 50000; i++) {
        const char *alphabet = ALPHABETS[i % (sizeof ALPHABETS / sizeof *ALPHABETS)];
        char text[65] = "";
        for (size_t at = 0; at < 16 + i % 49; at++) {
            state = state * 6364136223846793005U + 1442695040888963407U;
            text[at] = alphabet[(state >> 33) % strlen(alphabet)];
        }
        if (placeholder_matches(text))
            cr_assert(false, "false alarm for %s", text);
    }
}
