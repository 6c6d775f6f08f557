#include "data/fields.h"

size_t fields_expiring(const struct collection *hash)
{
    return hash != NULL && hash->type == TYPE_HASH ? hash->side.tally.count / 2 : 0;
}

size_t fields_gone(const struct collection *hash, int64_t now_ms)
{
    size_t expiring = fields_expiring(hash), rank = 0;
    if (expiring > 0 && now_ms > 0)
        tree_seek(&hash->side, (uint64_t)now_ms + 1, text_from(""), &rank);
    return rank > expiring ? rank - expiring : 0;
}

bool fields_are_all_gone(const struct collection *hash, int64_t now_ms)
{
    size_t expiring = fields_expiring(hash);
    return expiring > 0 && expiring == collection_count(hash) && fields_gone(hash, now_ms) == expiring;
}

int64_t fields_expiry_at(const struct collection *hash, size_t rank)
{
    return (int64_t)tree_at(&hash->side, fields_expiring(hash) + rank).order;
}

int64_t fields_first_expiry_ms(const struct collection *hash)
{
    return fields_expiring(hash) > 0 ? fields_expiry_at(hash, 0) : KEY_STAYS;
}

int64_t fields_expiry_ms(const struct collection *hash, struct text field)
{
    struct text value = fields_expiring(hash) > 0 ? tree_get(&hash->side, 0, field) : (struct text){NULL, 0};
    return value.size > 0 ? (int64_t)text_u64(value, 0) : KEY_STAYS;
}

void fields_set_expiry(struct collection *hash, struct text field, int64_t expiry_ms)
{
    int64_t present_ms = fields_expiry_ms(hash, field);
    uint64_t order = expiry_ms > 0 ? (uint64_t)expiry_ms : 1;
    if (present_ms != KEY_STAYS) {
        tree_remove(hash->forest, &hash->side, (uint64_t)present_ms, field);
        tree_remove(hash->forest, &hash->side, 0, field);
    }
    if (expiry_ms != KEY_STAYS) {
        tree_put(hash->forest, &hash->side, (struct item){0, field, text_from_u64s(&order, 1)});
        tree_put(hash->forest, &hash->side, (struct item){.order = order, .name = field});
    }
}

bool fields_remove(struct collection *hash, struct text field)
{
    fields_set_expiry(hash, field, KEY_STAYS);
    return collection_remove(hash, field);
}

void fields_remove_first(struct collection *hash, size_t count)
{
    size_t first = fields_expiring(hash);
    if (count == 0)
        return;
    struct tree before = tree_hold(&hash->side);
    struct tree_reader reader = {.tree = &before};
    tree_splice(hash->forest, &hash->side, first, count, NULL);
    for (size_t i = 0; i < count; i++) {
        struct text field = tree_read(&reader, first + i).name;
        tree_remove(hash->forest, &hash->side, 0, field);
        collection_remove(hash, field);
    }
    tree_drop(hash->forest, &before);
}
