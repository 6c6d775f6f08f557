#include "base/cargo/snapshots.h"

#include "base/disk.h"
#include "base/memory.h"

void snapshot_fini(struct snapshot *snapshot)
{
    entry_drop(snapshot->config);
    disk_close(snapshot->file);
}

void snapshot_free(struct snapshot *snapshot)
{
    if (snapshot != NULL)
        snapshot_fini(snapshot);
    memory_free(snapshot);
}
