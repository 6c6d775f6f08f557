#include "marks.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

static bool test_is_quick;

bool marks_test_is_quick(void)
{
    return test_is_quick;
}

bool marks_choose(const char *suite, const char *name, const char *mark)
{
    const char *wanted = getenv("MARKS"), *text = mark != NULL ? mark : "quick";
    if (wanted != NULL && wanted[0] != '\0' && memmem(wanted, strlen(wanted), text, strcspn(text, " ")) == NULL)
        return false;
    if (getenv("LIST") == NULL)
        return true;
    printf("%s/%s %s\n", suite, name, text);
    return false;
}

bool marks_is_quick(const char *mark)
{
    return mark == NULL || strcmp(mark, "quick") == 0;
}

void marks_begin(bool is_quick)
{
    test_is_quick = is_quick;
}

static double seconds_of(int who)
{
    struct rusage usage;
    getrusage(who, &usage);
    return (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
           (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
}

void marks_end(const char *suite, const char *name)
{
    const char *path = getenv("COSTS");
    FILE *file = path != NULL ? fopen(path, "ae") : NULL;
    if (file == NULL)
        return;
    fprintf(file, "%.2f %s/%s\n", seconds_of(RUSAGE_SELF) + seconds_of(RUSAGE_CHILDREN), suite, name);
    fclose(file);
}
