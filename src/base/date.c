#include "base/date.h"

#include <stdio.h>
#include <time.h>

const char *date_format(int64_t wall_us, enum date_form form, char text[DATE_TEXT_MAX])
{
    static const char *const FORMATS[] = {"%F", "%FT%TZ", "%FT%T", "%FT%T", "%FT%H%M%SZ", "%T UTC"};
    struct tm utc;
    size_t used = strftime(text, DATE_TEXT_MAX, FORMATS[form], gmtime_r(&(time_t){wall_us / 1000000}, &utc));
    if (form == DATE_MILLISECONDS)
        snprintf(text + used, DATE_TEXT_MAX - used, ".%03dZ", (int)(wall_us % 1000000 / 1000));
    if (form == DATE_MICROSECONDS)
        snprintf(text + used, DATE_TEXT_MAX - used, ".%06dZ", (int)(wall_us % 1000000));
    return text;
}
