#include "base/wording.h"

static const struct wording GENERAL = {
    .program = "mailraft",
    .add = "a request to add a member",
    .add_in_shell = "add member",
    .members = "the list of members",
    .cancel = "a request to cancel it",
    .transfer = "a request to move the lead",
    .recovery = "found a new cluster from a survivor",
    .refounding = "a restore, or the forcing of a new cluster",
    .trial = "command",
    .old_log = "only the older program can read it",
};

static const struct wording *current = &GENERAL;

void wording_set(const struct wording *wording)
{
    current = wording;
}

const struct wording *wording_get(void)
{
    return current;
}
