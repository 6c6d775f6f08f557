/* markdown.h - opens a Markdown page for the tests that check its prose, headings and tables. */
#ifndef UNIT_LIB_MARKDOWN_H
#define UNIT_LIB_MARKDOWN_H

#include <stdio.h>

/* Returns a copy of the page in which each line of a code block, fenced or indented, is replaced by four spaces. Line
 * numbers stay the same. Fails the test if the page is missing or a fence is not closed. The caller closes the copy. */
FILE *markdown_open_prose(const char *path);

#endif
