/* Tests of the build and CI's jobs. test/jobs/jobs_test.py has a function for each. Must run in the top folder. */
#include "check.h"

#include <stdlib.h>

#define SCRIPTED(...) SCRIPTED_WITH(__VA_ARGS__, .disabled = false)
#define SCRIPTED_WITH(Name, ...)                                                                                       \
    Test(jobs, Name, __VA_ARGS__)                                                                                      \
    {                                                                                                                  \
        cr_assert_eq(system("/usr/bin/python3 -B test/jobs/jobs_test.py " #Name), 0);                                  \
    }
#include "stubs/jobs/jobs_test.py"
