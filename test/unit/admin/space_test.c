#include "admin/space.h"

#include "check.h"

Test(space, a_directory_that_does_not_exist_yet_is_measured_at_its_nearest_parent)
{
    cr_assert_eq(disk_space("/tmp/mailraft-missing/data"), UINT64_MAX);
    cr_assert_neq(space_measure("/tmp/mailraft-missing/data"), UINT64_MAX);
    cr_assert_neq(space_measure("mailraft-missing"), UINT64_MAX);
    cr_assert_eq(space_measure("/proc/mailraft-missing/data"), UINT64_MAX, "/proc has no size, and / must not count");
}
