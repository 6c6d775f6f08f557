#include "config/config_path.h"

#include <ftw.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "check.h"

static char folder[] = "/tmp/mailraft-paths-XXXXXX";
static struct config_paths paths;

static void enter_folder(void)
{
    cr_assert_not_null(mkdtemp(folder));
    cr_assert_eq(chdir(folder), 0);
    setenv("HOME", "/home/ann", 1);
}

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)status, (void)kind, (void)place;
    return remove(path);
}

static void remove_folder(void)
{
    nftw(folder, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

/* Returns what a path means for node 7, without the config's folder at its beginning, or the error. */
static const char *resolved(const char *text)
{
    static char whole[CONFIG_PATH_MAX];
    static struct mailraft_error err;
    paths = (struct config_paths){.config_file = "node.json", .id = 7};
    if (!config_path_resolve(&paths, "data_dir", text, whole, &err))
        return err.message;
    return strncmp(whole, folder, strlen(folder)) == 0 ? whole + strlen(folder) + 1 : whole;
}

static void check_quiet(const char *text, const char *expected)
{
    cr_assert_str_eq(resolved(text), expected);
    cr_assert_str_eq(paths.warning, "");
}

TestSuite(config_path, .init = enter_folder, .fini = remove_folder);

Test(config_path, a_home_folder_or_a_variable_at_the_beginning_is_expanded)
{
    setenv("STATE", "/var/lib/m", 1);
    check_quiet("~", "/home/ann");
    check_quiet("~/d{id}", "/home/ann/d7");
    check_quiet("$HOME/d", "/home/ann/d");
    check_quiet("${HOME}2/d", "/home/ann2/d");
    check_quiet("$STATE/{id}", "/var/lib/m/7");
    check_quiet("~root", getpwnam("root")->pw_dir);
}

Test(config_path, without_the_variable_the_home_folder_is_that_of_the_user)
{
    const struct passwd *user = getpwuid(geteuid());
    unsetenv("HOME");
    cr_assert_not_null(strstr(resolved("~"), user != NULL ? user->pw_dir : "unknown user"));
    cr_assert_not_null(strstr(resolved("$HOME"), user != NULL ? user->pw_dir : "not set"));
}

Test(config_path, an_empty_variable_does_not_lead_to_the_root_folder)
{
    setenv("STATE", "", 1);
    cr_assert_not_null(strstr(resolved("$STATE/d"), "data_dir: \"$STATE/d\" begins with a variable that is not set"));
}

Test(config_path, names_that_only_look_similar_stay_as_they_are)
{
    check_quiet("./~/d", "~/d");
    check_quiet("./$HOME/d", "$HOME/d");
    check_quiet("d~", "d~");
    check_quiet("$1/d$", "$1/d$");
}

Test(config_path, a_literal_folder_stays_in_use_if_it_is_not_empty)
{
    cr_assert_eq(mkdir("~", 0700) | mkdir("~/7", 0700), 0);
    check_quiet("~/{id}", "/home/ann/7");
    cr_assert_eq(mkdir("~/7/log", 0700), 0);
    cr_assert_str_eq(resolved("~/{id}"), "~/7");
    cr_assert_not_null(strstr(paths.warning, "A path is taken literally: data_dir is \"/tmp/"), "%s", paths.warning);
    cr_assert_not_null(strstr(paths.warning, "/~/7\", because that is in use"), "%s", paths.warning);
}

Test(config_path, a_literal_file_stays_in_use_even_if_the_variable_is_not_set)
{
    cr_assert_eq(mkdir("$MAILRAFT_UNSET", 0700) | mknod("$MAILRAFT_UNSET/key", S_IFREG | 0600, 0), 0);
    cr_assert_str_eq(resolved("$MAILRAFT_UNSET/key"), "$MAILRAFT_UNSET/key");
    cr_assert_not_null(strstr(paths.warning, "because that is in use"));
}

Test(config_path, a_variable_in_the_middle_is_a_name_and_causes_a_warning)
{
    cr_assert_str_eq(resolved("/data/$USER/d"), "/data/$USER/d");
    cr_assert_str_eq(paths.warning, "A path is taken literally: data_dir is \"/data/$USER/d\", because only the "
                                    "beginning of a path may be a variable");
}
