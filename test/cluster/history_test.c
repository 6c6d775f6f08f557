/* Tests of --history beside a real node that repacks its files (storage/archivist.h). */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "check.h"
#include "cluster/lib/serving.h"
#include "cluster/lib/shell.h"
#include "store/feature.h"

#define SETTINGS                                                                                                       \
    "\"history_ms\":3600000,\"segment_bytes\":65536,\"snapshot_log_bytes\":65536,\"log_keep_bytes\":0,"                \
    "\"max_entry_bytes\":32768,\"feature_level_max\":%d"

TestSuite(history, .timeout = 240);

/* The node stays at the level of a release, so that program must be able to read its files.
 * program: the environment variable with its path. */
static void repack_and_read(const char *program, int level)
{
    char settings[sizeof SETTINGS + 16];
    snprintf(settings, sizeof settings, SETTINGS, level);
    const char *reader = getenv(program);
    if (reader == NULL || access(reader, X_OK) != 0)
        cr_skip_test("skipped: the earlier release is not built (make release-program needs the git history)");
    struct cluster *cluster = serving_start(1, settings);
    serving_await_feature_level(cluster, level);
    char *path = realpath(reader, NULL);
    cluster_shell(cluster, "test/cluster/history.sh", "repack_and_read %s", path);
    free(path);
    cluster_free(cluster);
}

Test(history, holds_every_moment_while_its_files_are_repacked)
{
    repack_and_read("MAILRAFTD", FEATURE_HIGHEST);
}

Test(history, holds_every_moment_while_its_files_are_repacked_also_for_v1_4, NEEDS("a release"))
{
    repack_and_read("MAILRAFTD_98b29ba7", 11);
}
