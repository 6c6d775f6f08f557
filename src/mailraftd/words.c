#include "mailraftd/words.h"

const struct wording MAILRAFTD_WORDING = {
    .program = "mailraftd",
    .add = "RAFT ADD",
    .add_in_shell = "redis-cli RAFT ADD",
    .members = "RAFT MEMBERS",
    .cancel = "RAFT CANCEL",
    .transfer = "RAFT TRANSFER",
    .recovery = "see \"Two of three machines lost\" in the manual",
    .refounding = "--restore or --force-new-cluster",
    .trial = "script",
    .old_log = "copy the data out of the old program with mailraft-move, see versions.md in the manual",
};
