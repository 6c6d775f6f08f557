/* fields.h - when the fields of a hash expire.
 *
 * The side tree of a hash (collection.h) has two items for each field that expires, and none for the others:
 *
 *     first half     order: 0; name: the field; value: its expiry (u64)
 *     second half    order: its expiry, which is above 0; name: the field
 *
 * So the expiries are part of the value. They are copied, undone, counted, hashed and saved with it.
 *
 * Time:      an expiry is a millisecond of the cluster's time, or KEY_STAYS. A field whose expiry has come is *gone*.
 *            It stays among the items until it is removed, so whoever reads a hash must leave it out. */
#ifndef DATA_FIELDS_H
#define DATA_FIELDS_H

#include "data/key.h"

/* These four take a collection of any type, or NULL. */
size_t fields_expiring(const struct collection *hash);
size_t fields_gone(const struct collection *hash, int64_t now_ms);
bool fields_are_all_gone(const struct collection *hash, int64_t now_ms); /* false if there are none */
int64_t fields_first_expiry_ms(const struct collection *hash);

int64_t fields_expiry_at(const struct collection *hash, size_t rank); /* among the expiring ones, the earliest first */
int64_t fields_expiry_ms(const struct collection *hash, struct text field); /* KEY_STAYS for an absent field, too */

/* The next two must not get a name that is borrowed from this hash. */
void fields_set_expiry(struct collection *hash, struct text field, int64_t expiry_ms); /* the field must exist */
bool fields_remove(struct collection *hash, struct text field);                        /* false: it was absent */

void fields_remove_first(struct collection *hash, size_t count); /* removes the fields that expire first */

#endif
