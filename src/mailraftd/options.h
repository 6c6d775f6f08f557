/* options.h - the command line of mailraftd. */
#ifndef MAILRAFTD_OPTIONS_H
#define MAILRAFTD_OPTIONS_H

#include "mailraftd/backups/backup.h"
#include "mailraftd/lone/redis_conf.h"
#include "mailraftd/backups/rewind.h"

/* --help prints both. They are two strings because C limits the length of one to 4,095 bytes. */
extern const char OPTIONS_USAGE[], OPTIONS_DETAILS[];

struct program_options {
    raft_id id;                 /* 0: the config's counts */
    struct placement placement; /* --zone */
    bool check, rejoin_empty, auto_rejoin, force_new_cluster, yes, help, version, print_config;
    struct cluster_uuid confirmed_uuid; /* --yes=UUID */
    bool leaves_out;                    /* --leave-out */
    bool is_lone;                       /* there is no JSON config, and `directives` take its place */
    struct redis_conf directives;       /* of the redis.conf and the flags */
    const char *path;                   /* of the config; NULL: there is none */
    const char *verify;                 /* what to verify; NULL: nothing */
    const char *restore;                /* what to restore; NULL: nothing */
    struct backup_settings backup;      /* target NULL: none is wanted */
    const char *backup_option;          /* one of the given options that only --backup knows; NULL: none */
    struct rewind_settings history;     /* data_dir NULL: none is wanted */
    int redirection_count;
    struct redirection { /* --reach */
        raft_id id;
        struct address address;
    } redirections[MEMBERS_MAX];
};

/* Fills options, which must be all zeros. Its texts point into the arguments. Reads a redis.conf. Raises
 * CONFIG_ERROR. */
bool options_parse(int count, char **arguments, struct program_options *options, struct mailraft_error *err);

#endif
