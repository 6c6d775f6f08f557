/* text_file.h - reads a file or a pipe with settings to its end.
 *
 * `text` must have CONFIG_BYTES_MAX + 1 zeros, and *size must be 0. A longer file is an error.
 * Errors:    CONFIG_ERROR. */
#ifndef CONFIG_TEXT_FILE_H
#define CONFIG_TEXT_FILE_H

#include "config/config_keys.h"

bool text_file_read(const char *path, char *text, size_t *size, struct mailraft_error *err);
bool text_file_read_fd(int fd, const char *name, char *text, size_t *size, struct mailraft_error *err);

#endif
