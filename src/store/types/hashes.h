/* hashes.h - how operations find the fields of a hash, some of which may be gone (data/fields.h). */
#ifndef STORE_HASHES_H
#define STORE_HASHES_H

#include "data/fields.h"
#include "store/call.h"

/* Finds the value of a field. *value stays as it is if the field is absent, and value may be NULL. A field that is gone
 * is removed from the operation's copy, so it can be set like a new one. */
bool store_find_field(const struct store_call *call, struct collection *hash, struct text field, struct text *value);

bool store_field_is_gone(const struct store_call *call, const struct collection *hash, struct text field);
size_t store_living_count(const struct store_call *call, const struct collection *collection); /* of any type */

/* Works like collection_put(). A small hash first loses its fields that are gone. Otherwise the pace of freeing would
 * decide when it is hashed, and so in which order clients see its fields. */
bool store_put_field(const struct store_call *call, struct collection *hash, struct text field, struct text value);

#endif
