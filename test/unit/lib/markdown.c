#include "unit/lib/markdown.h"

#include <stdlib.h>
#include <string.h>

#include "check.h"

FILE *markdown_open_prose(const char *path)
{
    FILE *page = fopen(path, "r"), *prose = tmpfile();
    cr_assert(page != NULL && prose != NULL, "Couldn't open %s", path);
    char *line = NULL;
    size_t capacity = 0;
    bool is_fenced = false, may_be_indented = true;
    while (getline(&line, &capacity, page) > 0) {
        size_t indentation = strspn(line, " ");
        bool is_fence = strncmp(line + indentation, "```", 3) == 0, is_indented = may_be_indented && indentation >= 4;
        fputs(is_fence || is_fenced || is_indented ? "    \n" : line, prose);
        is_fenced ^= is_fence;
        may_be_indented = line[0] == '\n' || (is_indented && !is_fence);
    }
    cr_assert_not(is_fenced, "%s ends inside a code block", path);
    free(line);
    fclose(page);
    cr_assert_eq(fseek(prose, 0, SEEK_SET), 0);
    return prose;
}
