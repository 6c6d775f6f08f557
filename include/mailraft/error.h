/* error.h - errors as values. Each error has a class, and the classes form a tree:
 *
 *     ERROR                                the root: every error belongs to it
 *         NETWORK_ERROR                    a connection failed
 *             BIND_ERROR                   an address could not be bound, for example because it is taken
 *             CONNECT_ERROR                a name could not be resolved, or nobody answered at its address
 *             PROTOCOL_ERROR               the other end sent something that the protocol does not allow
 *                 UNEXPECTED_MESSAGE_ERROR ... a message of a type that does not belong there
 *         STORAGE_ERROR                    a file could not be read, written or synced
 *             DAMAGED_ERROR                what was read is not what had been written
 *             LOCKED_ERROR                 the folder belongs to another process, node or cluster
 *             FULL_ERROR                   the disk has no space left
 *         CONFIG_ERROR                     the JSON config is wrong
 *         SERVER_ERROR                     the system refused a thread, a file descriptor or the like
 *
 * A function that can fail takes a `struct mailraft_error *` as its last parameter. If it fails, it fills in the error
 * and returns false or NULL. The caller asks for the narrow classes first:
 *
 *     if (mailraft_error_is(&err, &MAILRAFT_BIND_ERROR))           the address is taken
 *     else if (mailraft_error_is(&err, &MAILRAFT_NETWORK_ERROR))   anything else about the network
 *
 * Threads:   an error belongs to the caller that declared it. Nothing here is shared between threads.
 * Ownership: there is nothing to free. */
#ifndef MAILRAFT_ERROR_H
#define MAILRAFT_ERROR_H

#include <stdbool.h>

#ifdef __cplusplus
extern "C" {
#endif

#define MAILRAFT_ERROR_MESSAGE_MAX 1000 /* bytes, without the final zero; a longer message is cut */

/* A class is a constant, and is identified by its address. */
struct mailraft_error_class {
    const char *name;
    const struct mailraft_error_class *parent; /* NULL for MAILRAFT_ERROR only */
};

extern const struct mailraft_error_class MAILRAFT_ERROR;
extern const struct mailraft_error_class MAILRAFT_NETWORK_ERROR;
extern const struct mailraft_error_class MAILRAFT_BIND_ERROR;
extern const struct mailraft_error_class MAILRAFT_CONNECT_ERROR;
extern const struct mailraft_error_class MAILRAFT_PROTOCOL_ERROR;
extern const struct mailraft_error_class MAILRAFT_UNEXPECTED_MESSAGE_ERROR;
extern const struct mailraft_error_class MAILRAFT_STORAGE_ERROR;
extern const struct mailraft_error_class MAILRAFT_DAMAGED_ERROR;
extern const struct mailraft_error_class MAILRAFT_LOCKED_ERROR;
extern const struct mailraft_error_class MAILRAFT_FULL_ERROR;
extern const struct mailraft_error_class MAILRAFT_CONFIG_ERROR;
extern const struct mailraft_error_class MAILRAFT_SERVER_ERROR;

struct mailraft_error {
#ifdef __cplusplus
    const struct mailraft_error_class *class_; /* the same field, because its name in C is a keyword here */
#else
    const struct mailraft_error_class *class; /* NULL: there is no error */
#endif
    int os_errno;     /* errno of the system call that failed; 0: none did */
    const char *file; /* the source file and line that raised the error */
    int line;
    char message[MAILRAFT_ERROR_MESSAGE_MAX + 1]; /* one line without a newline, such as "Couldn't open /x/ballot" */
};

/* Returns whether the error belongs to the class or to a class below it. False if there is no error. */
bool mailraft_error_is(const struct mailraft_error *err, const struct mailraft_error_class *error_class);

#ifdef __cplusplus
}
#endif

#endif
