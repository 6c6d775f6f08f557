#include "base/cargo/scrub_step.h"

#include <errno.h>

#include "base/memory.h"

void scrub_step_fail(struct scrub_step *step, const struct mailraft_error *err)
{
    step->result = error_is(err, &DAMAGED_ERROR) || err->os_errno == EIO ? STEP_DAMAGED : STEP_GIVEN_UP;
    step->error = memory_new(sizeof *err);
    *step->error = *err;
}
