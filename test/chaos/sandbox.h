/* sandbox.h - runs the program in its own namespaces for networks, mounts and processes. So everything that it makes
 * there vanishes when it ends, in whatever way.
 *
 * The program becomes three processes. The first one waits, and then removes files outside of the sandbox. The second
 * one is the first process of the new process namespace. When it or the first one ends, the kernel kills all other
 * processes in the sandbox. The third one runs the test. Without root, a user namespace makes the program root inside
 * the sandbox. */
#ifndef CHAOS_SANDBOX_H
#define CHAOS_SANDBOX_H

#define SANDBOX_NETWORKS_MAX 8
#define SANDBOX_FOLDER_MAX   64

/* The beginning of the line that reports a skip to test/run and test/skips. The reason follows. */
#define SANDBOX_SKIPPED "[SKIP] chaos::run: skipped: "

struct sandbox {
    int networks[SANDBOX_NETWORKS_MAX]; /* network namespaces; 0 is our own, and no process runs in the others yet */
    /* A buffer of SANDBOX_FOLDER_MAX bytes for the path of a folder that the first process removes at the end. */
    char *folder;
};

/* Returns in the third process. If namespaces are not permitted, reports a skip and ends with status 0. */
void sandbox_enter(struct sandbox *sandbox, int networks);

/* Enters one of the networks. Sockets and processes that are made from now on belong to it. */
void sandbox_go_to(const struct sandbox *sandbox, int network);

#endif
