#include "config/secret_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "check.h"

#define GOOD "a3f9c07be1d24f68"

static struct secret_file file;

/* Returns the error, or "". */
static const char *read_setting(const struct config_secret *setting)
{
    static struct mailraft_error err;
    return secret_file_read("secret", setting, 16, &file, &err) ? "" : err.message;
}

static const char *read_variable(const char *value)
{
    cr_assert_eq(value != NULL ? setenv("RAFT_SECRET", value, 1) : unsetenv("RAFT_SECRET"), 0);
    return read_setting(&(struct config_secret){.env = "RAFT_SECRET"});
}

static bool file_has_placeholder(const char *text)
{
    struct config_secret setting = {.file = "/tmp/mailraft-secret-XXXXXX"};
    int fd = mkstemp(setting.file);
    cr_assert(fd >= 0 && dprintf(fd, "%s", text) > 0 && close(fd) == 0);
    const char *error = read_setting(&setting);
    unlink(setting.file);
    cr_assert_str_eq(error, "");
    return file.has_placeholder;
}

Test(secret_file, a_variable_is_read_like_a_file)
{
    cr_assert_str_eq(read_variable(GOOD "\n"), "");
    cr_assert(file.count == 1 && !file.has_placeholder);
    cr_assert_str_eq(file.values[0], GOOD);
    cr_assert_str_eq(read_variable(GOOD "\n" GOOD "2"), "");
    cr_assert_eq(file.lines, 2);
}

Test(secret_file, a_missing_or_short_variable_is_refused)
{
    cr_assert_str_eq(read_variable(NULL), "secret.env: the environment variable RAFT_SECRET is not set");
    cr_assert_str_eq(read_variable(""), "secret.env: the environment variable RAFT_SECRET is empty");
    const char *error = read_variable("sesame");
    cr_assert_not_null(strstr(error, "RAFT_SECRET must contain one line of 16 to 512 bytes"));
    cr_assert_null(strstr(error, "sesame"));
}

Test(secret_file, a_secret_in_the_place_of_a_name_is_not_shown)
{
    cr_assert_str_eq(read_setting(&(struct config_secret){.env = GOOD}),
                     "secret.env: the environment variable of that name is not set");
}

Test(secret_file, a_placeholder_is_taken_and_noted_in_every_source_and_line)
{
    cr_assert_str_eq(read_setting(&(struct config_secret){.text = "${MAILRAFT_SECRET}"}), "");
    cr_assert(file.has_placeholder);
    cr_assert_str_eq(file.values[0], "${MAILRAFT_SECRET}");
    cr_assert_str_eq(read_variable("$(MAILRAFT_SECRET)"), "");
    cr_assert(file.has_placeholder);
    cr_assert(file_has_placeholder("# put the secret here\n"));
    cr_assert(file_has_placeholder("${PREVIOUS_SECRET}\n" GOOD "\n"));
    cr_assert(file_has_placeholder(GOOD "\n{{ next_secret }}\n"));
    cr_assert_not(file_has_placeholder(GOOD "\n"));
    cr_assert_str_eq(read_setting(&(struct config_secret){.text = ""}), "");
    cr_assert_not(file.has_placeholder);
}
