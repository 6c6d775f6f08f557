#include "mailraftd/backups/draft.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SUFFIX ".part"

static const char *_Atomic unfinished; /* the temporary file, for on_signal(); NULL: none */

static void on_signal(int signal)
{
    const char *path = unfinished;
    if (path != NULL)
        unlink(path);
    raise(signal);
}

static void catch_signals(void)
{
    static const int SIGNALS[] = {SIGHUP, SIGINT, SIGTERM};
    struct sigaction present;
    for (size_t i = 0; i < sizeof SIGNALS / sizeof *SIGNALS; i++)
        if (sigaction(SIGNALS[i], NULL, &present) == 0 && present.sa_handler != SIG_IGN) /* as under nohup */
            sigaction(SIGNALS[i], &(struct sigaction){.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND}, NULL);
    sigaction(SIGXFSZ, &(struct sigaction){.sa_handler = SIG_IGN}, NULL); /* the write fails instead */
}

static bool fail(const struct draft *draft, const char *verb, struct mailraft_error *err)
{
    return error_raise_os(err, &STORAGE_ERROR, "Couldn't %s %s", verb, draft->path);
}

bool draft_open(struct draft *draft, const char *path, mode_t mode, struct mailraft_error *err)
{
    struct stat status;
    bool is_output = strcmp(path, "-") == 0;
    *draft = (struct draft){.is_stream = is_output || (stat(path, &status) == 0 && !S_ISREG(status.st_mode))};
    if (draft->is_stream || realpath(path, draft->path) == NULL)
        snprintf(draft->path, sizeof draft->path, "%s", is_output ? "standard output" : path);
    if (draft->is_stream) {
        draft->fd = is_output ? dup(STDOUT_FILENO) : open(path, O_WRONLY | O_CLOEXEC);
        return draft->fd >= 0 || fail(draft, "open", err);
    }
    catch_signals();
    snprintf(draft->temporary, sizeof draft->temporary, "%s.XXXXXX" SUFFIX, draft->path);
    unfinished = draft->temporary; /* first, because a signal may come as soon as the file exists */
    draft->fd = mkostemps(draft->temporary, sizeof SUFFIX - 1, O_CLOEXEC);
    if (draft->fd < 0) {
        unfinished = NULL;
        return fail(draft, "make", err);
    }
    fchmod(draft->fd, mode); /* if the file system has no modes, it chooses one itself */
    return true;
}

bool draft_write(struct draft *draft, const void *bytes, size_t size, struct mailraft_error *err)
{
    return sync_steps_write(&draft->steps, draft->fd, bytes, size) || fail(draft, "write", err);
}

bool draft_sync(struct draft *draft, struct mailraft_error *err)
{
    if (fsync(draft->fd) != 0 && !(draft->is_stream && (errno == EINVAL || errno == EROFS)))
        return fail(draft, "sync", err);
    posix_fadvise(draft->fd, 0, 0, POSIX_FADV_DONTNEED);
    return true;
}

bool draft_publish(struct draft *draft, struct mailraft_error *err)
{
    if (draft->is_stream)
        return true;
    if (!disk_rename(draft->temporary, draft->path, err))
        return false;
    unfinished = NULL;
    draft->temporary[0] = '\0';
    char folder[DISK_PATH_MAX];
    /* Some file systems cannot sync folders. */
    return disk_sync_folder(dirname(strcpy(folder, draft->path)), err) || err->os_errno == EINVAL;
}

void draft_close(struct draft *draft)
{
    if (draft->temporary[0] != '\0')
        unlink(draft->temporary);
    unfinished = NULL;
    close(draft->fd);
}
