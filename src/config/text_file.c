#include "config/text_file.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

bool text_file_read_fd(int fd, const char *name, char *text, size_t *size, struct mailraft_error *err)
{
    for (ssize_t got; (got = read(fd, text + *size, CONFIG_BYTES_MAX + 1 - *size)) != 0; *size += (size_t)got)
        if (got < 0)
            return error_raise_os(err, &CONFIG_ERROR, "Couldn't read %s", name);
    return *size <= CONFIG_BYTES_MAX ||
           error_raise(err, &CONFIG_ERROR, "%s: is larger than %d bytes", name, CONFIG_BYTES_MAX);
}

bool text_file_read(const char *path, char *text, size_t *size, struct mailraft_error *err)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return error_raise_os(err, &CONFIG_ERROR, "Couldn't open %s", path);
    bool good = text_file_read_fd(fd, path, text, size, err);
    close(fd);
    return good;
}
