#include "sim/checks/check_mark.h"

#include <string.h>

#include "base/bytes.h"

struct mark_slot {
    uint64_t frame;
    bool is_final;
};

const char *check_mark_path(const struct machine *machine, char path[MARK_PATH_BYTES])
{
    snprintf(path, MARK_PATH_BYTES, "%s/end_mark", machine->settings.data_dir);
    return path;
}

/* Returns all zeros for a slot that is not valid. This is a second implementation of the format, so that mistakes in
 * the first one are found. */
static struct mark_slot read_slot(struct machine *machine, uint64_t slot)
{
    char path[MARK_PATH_BYTES];
    uint8_t bytes[64] = {0};

    disk_peek(&machine->disk, check_mark_path(machine, path), true, slot * 4096, bytes, sizeof bytes);
    if (memcmp(bytes, "ENDM", 4) != 0 || bytes_get_u64(bytes + 56) != bytes_checksum(bytes, 56))
        return (struct mark_slot){0};
    return (struct mark_slot){.frame = bytes_get_u64(bytes + 24), .is_final = bytes_get_u32(bytes + 4) == 1};
}

bool check_mark_is_expected(struct machine *machine)
{
    char path[MARK_PATH_BYTES];
    uint8_t head[8] = {0};

    snprintf(path, sizeof path, "%s/identity", machine->settings.data_dir);
    disk_peek(&machine->disk, path, true, 0, head, sizeof head);
    return bytes_get_u32(head + 4) + 1 >= FORMAT_MARKS;
}

uint64_t check_mark_frame(struct machine *machine)
{
    uint64_t first = read_slot(machine, 0).frame, second = read_slot(machine, 1).frame;

    return first > second ? first : second;
}

static void check_identity(struct machine *machine, const char *path)
{
    uint8_t bytes[4] = {0};

    disk_peek(&machine->disk, path, false, 4, bytes, sizeof bytes);
    uint32_t version = bytes_get_u32(bytes);
    if (version > 1 && version >= the_sim->lineup.format)
        sim_fail("node %d raises the version of its identity, though an older program may come back", machine->id);
}

void check_mark_synced(struct machine *machine, const char *path, bool has_entries)
{
    if (has_entries && (read_slot(machine, 0).is_final || read_slot(machine, 1).is_final))
        sim_fail("node %d writes entries, though its disk still has the mark of a clean stop", machine->id);
    if (strcmp(strrchr(path, '/'), "/identity.tmp") == 0 && !the_sim->scripted)
        check_identity(machine, path);
    if (strcmp(strrchr(path, '/'), "/end_mark") == 0 && the_sim->lineup.format < FORMAT_MARKS && !the_sim->scripted)
        sim_fail("node %d marks the end of its log, though an older program may come back", machine->id);
}
