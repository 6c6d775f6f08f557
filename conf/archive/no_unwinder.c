/* no_unwinder.c - replaces gcc's unwinder, which needs glibc 2.35, in the archive's mailraftd. Only the heap
 * profiler of jemalloc unwinds, and now sees empty stacks. */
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
