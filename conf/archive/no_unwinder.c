/* no_unwinder.c - takes the place of gcc's unwinder in the archive's programs, because that needs glibc 2.35.
 * Only the heap profiler of jemalloc calls it, and then sees empty stacks. */
#include <unwind.h>

_Unwind_Reason_Code _Unwind_Backtrace(_Unwind_Trace_Fn trace, void *argument)
{
    (void)trace, (void)argument;
    return _URC_END_OF_STACK;
}

_Unwind_Ptr _Unwind_GetIP(struct _Unwind_Context *context)
{
    (void)context;
    return 0;
}
