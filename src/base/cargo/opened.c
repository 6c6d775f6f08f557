#include "base/cargo/opened.h"

#include "base/memory.h"

void storage_opened_free(struct storage_opened *opened)
{
    if (opened == NULL)
        return;
    terms_fini(&opened->terms);
    catalog_fini(&opened->catalog);
    remnant_fini(&opened->remnant);
    batch_free(opened->tail);
    for (size_t i = 0; i < opened->config_count; i++)
        entry_drop(opened->configs[i]);
    memory_free(opened->configs);
    snapshot_fini(&opened->snapshot);
    memory_free(opened);
}
