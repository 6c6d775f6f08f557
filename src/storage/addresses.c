#include "storage/addresses.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define NAME           "addresses"
#define LINE_BYTES_MAX (ADDRESS_TEXT_MAX + 16)
#define FILE_BYTES_MAX (MEMBERS_MAX * LINE_BYTES_MAX)

/* Writes a member's line together with the end of the line before it. Returns the position of its own end. */
static char *put_line(char *text, const struct member *member)
{
    char address[ADDRESS_TEXT_MAX];
    address_format(&member->peer, address, sizeof address);
    return text + snprintf(text, LINE_BYTES_MAX, "\n%" PRId32 " %s\n", member->id, address) - 1;
}

bool addresses_have_changed(const struct folder *folder, const struct members *members)
{
    char text[FILE_BYTES_MAX], line[LINE_BYTES_MAX];
    bool has_changed = folder_read_text(folder->path, NAME, text, sizeof text)[0] != '\0' && members->count > 1;
    for (int i = 0; has_changed && i < members->count; i++) {
        put_line(line, &members->list[i]);
        has_changed = strstr(text, line) == NULL;
    }
    return has_changed;
}

bool addresses_note(const struct folder *folder, const struct members *members, struct mailraft_error *err)
{
    char text[FILE_BYTES_MAX] = "", *end = text;
    for (int i = 0; i < members->count; i++)
        end = put_line(end, &members->list[i]);
    return strcmp(text, folder_read_text(folder->path, NAME, (char[FILE_BYTES_MAX]){""}, FILE_BYTES_MAX)) == 0 ||
           folder_write_text(folder, NAME, text, err);
}
