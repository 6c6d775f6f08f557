#include "store/eviction/budgets.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "config/config_keys.h"
#include "resp/number.h"
#include "store/eviction/maxmemory.h"

static bool is_separator(uint8_t byte)
{
    return byte == ' ' || byte == ',' || byte == '\t';
}

static const char *read_one(struct text part, uint64_t budgets[DATABASE_COUNT])
{
    const uint8_t *equals = memchr(part.bytes, '=', part.size);
    if (equals == NULL)
        return "write DATABASE=SIZE for each cache, such as \"1=512mb 2=64mb\"";
    struct text name = {part.bytes, (size_t)(equals - part.bytes)}, rest = text_behind(part, name.size + 1);
    bool has_policy = text_contains(rest, ":");
    struct text size = text_take_until(&rest, ':');
    int64_t database, bytes = config_size_of(size.bytes, size.size);
    if (!number_read(name, &database) || database < 0 || database >= DATABASE_COUNT)
        return "a database is a number from 0 to 15";
    if (bytes <= 0 || bytes > BUDGET_BYTES_MAX)
        return "a budget is a size above 0 and up to 1024gb, such as 512mb";
    if (has_policy && policy_named(rest) == POLICY_COUNT)
        return "a budget's policy is a value of maxmemory-policy, as in 1=512mb:volatile-lru";
    if (budgets[database] != 0)
        return "a database is named twice";
    budgets[database] = has_policy ? budget_with_policy((uint64_t)bytes, policy_named(rest)) : (uint64_t)bytes;
    return NULL;
}

const char *budgets_read(struct text value, uint64_t budgets[DATABASE_COUNT])
{
    const char *mistake = NULL;
    memset(budgets, 0, DATABASE_COUNT * sizeof *budgets);
    for (size_t at = 0, end = 0; at < value.size && mistake == NULL; at = ++end) {
        while (end < value.size && !is_separator(value.bytes[end]))
            end++;
        if (end > at)
            mistake = read_one((struct text){value.bytes + at, end - at}, budgets);
    }
    return mistake;
}

const char *budgets_text(const uint64_t budgets[DATABASE_COUNT], char text[BUDGETS_TEXT_MAX])
{
    size_t size = 0;
    text[0] = '\0';
    for (size_t i = 0; i < DATABASE_COUNT && size < BUDGETS_TEXT_MAX; i++) {
        bool has_policy = budgets[i] != budget_bytes(budgets[i]);
        if (budgets[i] != 0)
            size += (size_t)snprintf(text + size, BUDGETS_TEXT_MAX - size, "%s%zu=%" PRIu64 "%s%s", size > 0 ? " " : "",
                                     i, budget_bytes(budgets[i]), has_policy ? ":" : "",
                                     has_policy ? POLICY_NAMES[budget_policy(budgets[i])] : "");
    }
    return text;
}

uint64_t budgets_sum(const uint64_t budgets[DATABASE_COUNT])
{
    uint64_t sum = 0;
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        sum += budget_bytes(budgets[i]);
    return sum;
}

bool budgets_have_policies(const uint64_t budgets[DATABASE_COUNT])
{
    for (size_t i = 0; i < DATABASE_COUNT; i++)
        if (budgets[i] != budget_bytes(budgets[i]))
            return true;
    return false;
}

uint64_t budgets_checksum(const uint64_t budgets[DATABASE_COUNT])
{
    char text[BUDGETS_TEXT_MAX];
    size_t size = strlen(budgets_text(budgets, text));
    return size > 0 ? bytes_checksum((const uint8_t *)text, size) : 0;
}
