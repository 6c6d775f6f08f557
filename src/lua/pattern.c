/* A pattern has no alternatives and repeats no groups. So it is a row of items, and each item takes one span of the
 * subject. The matcher walks forward along the row. If an item does not fit, the matcher walks back to the nearest item
 * that can take another span. */
#include "lua/pattern.h"

#include <ctype.h>
#include <string.h>
#include <sys/param.h>

/* A mistake in a pattern is an item too, because Lua reports it only if the matcher gets that far. */
enum item_kind { ITEM_BYTE, ITEM_MARK, ITEM_END, ITEM_BALANCED, ITEM_FRONTIER, ITEM_REFERENCE, ITEM_MISTAKE };

struct item {
    enum item_kind kind;
    char repeat;           /* of an ITEM_BYTE: one of "?*+-", or 0 */
    const char *text;      /* a class such as "%d" or "[a-z]", the arguments of %b or %1, or the mistake's message */
    size_t size;           /* of a class */
    const char *from, *to; /* the span that the item takes at present */
};

struct capture {
    const struct item *open, *close; /* two marks. close: NULL if it is missing, and `open` for a position */
};

struct matcher {
    const char *subject, *end;
    const char *next;      /* where the next search begins. It may be one beyond `end` */
    const char *from, *to; /* the last match */
    bool anchored;
    int capture_count;
    struct capture captures[LUA_MAXCAPTURES];
    size_t count;
    struct item items[];
};

/* The read_ functions fill in an item, and return the rest of the pattern. */
static const char *read_mistake(struct item *item, const char *message)
{
    *item = (struct item){.kind = ITEM_MISTAKE, .text = message};
    return "";
}

static const char *read_class(struct item *item, enum item_kind kind, const char *text)
{
    size_t last = text[0] == '%';
    if (text[last] == '\0')
        return read_mistake(item, "malformed pattern (ends with '%')");
    if (text[0] == '[') {
        size_t first = text[1] == '^' ? 2 : 1;
        for (last = first; text[last] != '\0' && (text[last] != ']' || last == first);)
            last += text[last] == '%' && text[last + 1] != '\0' ? 2 : 1;
        if (text[last] == '\0')
            return read_mistake(item, "malformed pattern (missing ']')");
    }
    *item = (struct item){.kind = kind, .text = text, .size = last + 1};
    text += item->size;
    if (kind == ITEM_BYTE && *text != '\0' && strchr("?*+-", *text) != NULL)
        item->repeat = *text++;
    return text;
}

static const char *read_mark(struct matcher *matcher, struct item *item, const char *text)
{
    *item = (struct item){.kind = ITEM_MARK};
    if (text[0] == '(') {
        if (matcher->capture_count == LUA_MAXCAPTURES)
            return read_mistake(item, "too many captures");
        bool is_position = text[1] == ')';
        matcher->captures[matcher->capture_count++] = (struct capture){item, is_position ? item : NULL};
        return text + 1 + is_position;
    }
    for (int i = matcher->capture_count - 1; i >= 0; i--)
        if (matcher->captures[i].close == NULL) {
            matcher->captures[i].close = item;
            return text + 1;
        }
    return read_mistake(item, "invalid pattern capture");
}

static const char *read_item(struct matcher *matcher, struct item *item, const char *text)
{
    if (text[0] == '(' || text[0] == ')')
        return read_mark(matcher, item, text);
    if (text[0] == '$' && text[1] == '\0') {
        *item = (struct item){.kind = ITEM_END};
        return "";
    }
    if (text[0] == '%' && text[1] == 'b') {
        *item = (struct item){.kind = ITEM_BALANCED, .text = text + 2};
        return strnlen(text, 4) == 4 ? text + 4 : read_mistake(item, "unbalanced pattern");
    }
    if (text[0] == '%' && text[1] == 'f')
        return text[2] == '[' ? read_class(item, ITEM_FRONTIER, text + 2)
                              : read_mistake(item, "missing '[' after '%f' in pattern");
    if (text[0] == '%' && isdigit((uint8_t)text[1])) {
        int index = text[1] - '1';
        *item = (struct item){.kind = ITEM_REFERENCE, .text = text + 1};
        bool valid = index >= 0 && index < matcher->capture_count && matcher->captures[index].close != NULL;
        return valid ? text + 2 : read_mistake(item, "invalid capture index");
    }
    return read_class(item, ITEM_BYTE, text);
}

/* Pushes a matcher, which points into the first two arguments. As in Lua 5.1, a zero byte ends the pattern. */
static struct matcher *push_matcher(lua_State *lua, bool may_anchor)
{
    size_t size;
    const char *subject = luaL_checklstring(lua, 1, &size);
    const char *text = luaL_checkstring(lua, 2);
    struct matcher *matcher = lua_newuserdata(lua, sizeof *matcher + strlen(text) * sizeof(struct item));
    *matcher = (struct matcher){.subject = subject, .end = subject + size, .next = subject};
    matcher->anchored = may_anchor && text[0] == '^';
    for (text += matcher->anchored; *text != '\0';)
        text = read_item(matcher, &matcher->items[matcher->count++], text);
    return matcher;
}

static int is_zero(int byte)
{
    return byte == 0;
}

/* Returns whether a byte matches the class %name. */
static bool in_named_class(uint8_t name, uint8_t byte)
{
    static int (*const TESTS[256])(int) = {['a'] = isalpha,  ['c'] = iscntrl, ['d'] = isdigit, ['l'] = islower,
                                           ['p'] = ispunct,  ['s'] = isspace, ['u'] = isupper, ['w'] = isalnum,
                                           ['x'] = isxdigit, ['z'] = is_zero};
    int lower = tolower(name);
    return TESTS[lower] == NULL ? name == byte : (TESTS[lower](byte) != 0) == (name == lower);
}

static bool in_class(lua_State *lua, const struct item *item, uint8_t byte)
{
    cage_work(lua, item->size);
    const uint8_t *text = (const uint8_t *)item->text;
    if (text[0] != '[')
        return text[0] == '%' ? in_named_class(text[1], byte) : text[0] == '.' || text[0] == byte;
    bool negated = text[1] == '^', found = false;
    for (size_t i = negated ? 2 : 1; i + 1 < item->size && !found; i++) {
        uint8_t low = text[i];
        if (low == '%') {
            found = in_named_class(text[++i], byte);
            continue;
        }
        if (i + 3 < item->size && text[i + 1] == '-')
            i += 2;
        found = low <= byte && byte <= text[i];
    }
    return found != negated;
}

/* The take_ functions lengthen an item's span, and return whether the item fits. */
static bool take_byte(lua_State *lua, const struct matcher *matcher, struct item *item)
{
    bool fits = item->to < matcher->end && in_class(lua, item, (uint8_t)*item->to);
    item->to += fits;
    return fits;
}

static bool take_bytes(lua_State *lua, const struct matcher *matcher, struct item *item)
{
    if (item->repeat == '-')
        return true;
    while (take_byte(lua, matcher, item) && (item->repeat == '*' || item->repeat == '+'))
        continue;
    return item->to > item->from || item->repeat == '*' || item->repeat == '?';
}

static bool take_balanced(const struct matcher *matcher, struct item *item)
{
    if (item->to == matcher->end || *item->to++ != item->text[0])
        return false;
    ptrdiff_t open = 1;
    for (; open > 0 && item->to < matcher->end; item->to++)
        open += *item->to == item->text[1] ? -1 : *item->to == item->text[0];
    return open == 0;
}

static bool take_reference(const struct matcher *matcher, struct item *item)
{
    struct capture capture = matcher->captures[item->text[0] - '1'];
    ptrdiff_t size = capture.close->from - capture.open->from;
    if (capture.open == capture.close || size > matcher->end - item->from)
        return false;
    item->to += size;
    return memcmp(item->from, capture.open->from, (size_t)size) == 0;
}

static bool take_first_span(lua_State *lua, const struct matcher *matcher, struct item *item)
{
    switch (item->kind) {
    case ITEM_BYTE:
        return take_bytes(lua, matcher, item);
    case ITEM_MARK:
        return true;
    case ITEM_END:
        return item->from == matcher->end;
    case ITEM_BALANCED:
        return take_balanced(matcher, item);
    case ITEM_FRONTIER: /* a zero follows every Lua string */
        return in_class(lua, item, (uint8_t)item->from[0]) &&
               !in_class(lua, item, item->from == matcher->subject ? 0 : (uint8_t)item->from[-1]);
    case ITEM_REFERENCE:
        return take_reference(matcher, item);
    default:
        return luaL_error(lua, "%s", item->text);
    }
}

/* Gives an item its next best span. Returns false if there is none. */
static bool change_span(lua_State *lua, const struct matcher *matcher, struct item *item)
{
    if (item->repeat == '-')
        return take_byte(lua, matcher, item);
    if (item->repeat == 0 || item->to == item->from + (item->repeat == '+'))
        return false;
    item->to--;
    return true;
}

/* Returns the end of a match that begins at a place, or NULL. */
static const char *match_at(lua_State *lua, struct matcher *matcher, const char *place)
{
    for (struct item *item = matcher->items; item < matcher->items + matcher->count; item++) {
        item->from = item->to = place;
        bool fits = take_first_span(lua, matcher, item);
        cage_work(lua, 1 + (size_t)(item->to - item->from));
        while (!fits && item > matcher->items)
            fits = change_span(lua, matcher, --item);
        if (!fits)
            return NULL;
        place = item->to;
    }
    return place;
}

/* Finds the next match. Returns false if there is none. */
static bool search(lua_State *lua, struct matcher *matcher)
{
    while (matcher->next <= matcher->end) {
        matcher->from = matcher->next;
        matcher->to = match_at(lua, matcher, matcher->from);
        matcher->next = matcher->anchored ? matcher->end + 1 : matcher->from + 1;
        if (matcher->to != NULL) {
            matcher->next = MAX(matcher->next, matcher->to);
            return true;
        }
    }
    return false;
}

static void push_span(lua_State *lua, const char *from, const char *to)
{
    cage_work(lua, 1 + (size_t)(to - from));
    lua_pushlstring(lua, from, (size_t)(to - from));
}

/* index: -1 stands for the whole match. So does 0 if the pattern has no captures. */
static void push_capture(lua_State *lua, const struct matcher *matcher, int index)
{
    if (index < 0 || (index == 0 && matcher->capture_count == 0)) {
        push_span(lua, matcher->from, matcher->to);
        return;
    }
    struct capture capture = matcher->captures[index];
    if (capture.close == NULL)
        luaL_error(lua, capture.open == NULL ? "invalid capture index" : "unfinished capture");
    else if (capture.close == capture.open)
        lua_pushinteger(lua, capture.open->from - matcher->subject + 1);
    else
        push_span(lua, capture.open->from, capture.close->from);
}

static int push_captures(lua_State *lua, const struct matcher *matcher, int count_min)
{
    int count = MAX(matcher->capture_count, count_min);
    luaL_checkstack(lua, count + LUA_MINSTACK, "too many captures");
    for (int i = 0; i < count; i++)
        push_capture(lua, matcher, i);
    return count;
}

/* Checks the arguments of find and match. Returns the offset at which the search begins. */
static size_t first_offset(lua_State *lua)
{
    size_t size;
    luaL_checklstring(lua, 1, &size);
    luaL_checkstring(lua, 2);
    lua_Integer position = luaL_optinteger(lua, 3, 1);
    lua_Integer offset = position < 0 ? position + (lua_Integer)size : position - 1;
    return offset < 0 ? 0 : MIN((size_t)offset, size);
}

static int push_nil(lua_State *lua)
{
    lua_pushnil(lua);
    return 1;
}

static int push_positions(lua_State *lua, const char *subject, const char *from, const char *to)
{
    lua_pushinteger(lua, from - subject + 1);
    lua_pushinteger(lua, to - subject);
    return 2;
}

int pattern_find(lua_State *lua)
{
    size_t offset = first_offset(lua), size, text_size;
    const char *subject = lua_tolstring(lua, 1, &size), *text = lua_tolstring(lua, 2, &text_size);
    if (lua_toboolean(lua, 4) || strpbrk(text, "$%(*+-.?[^") == NULL) {
        const char *found = memmem(subject + offset, size - offset, text, text_size); /* takes linear time */
        return found == NULL ? push_nil(lua) : push_positions(lua, subject, found, found + text_size);
    }
    struct matcher *matcher = push_matcher(lua, true);
    matcher->next += offset;
    if (!search(lua, matcher))
        return push_nil(lua);
    int count = push_positions(lua, subject, matcher->from, matcher->to);
    return count + push_captures(lua, matcher, 0);
}

int pattern_match(lua_State *lua)
{
    size_t offset = first_offset(lua);
    struct matcher *matcher = push_matcher(lua, true);
    matcher->next += offset;
    return search(lua, matcher) ? push_captures(lua, matcher, 1) : push_nil(lua);
}

static int next_match(lua_State *lua)
{
    struct matcher *matcher = lua_touserdata(lua, lua_upvalueindex(1));
    return search(lua, matcher) ? push_captures(lua, matcher, 1) : 0;
}

int pattern_gmatch(lua_State *lua)
{
    push_matcher(lua, false);
    lua_pushvalue(lua, 1); /* both strings must live as long as the matcher */
    lua_pushvalue(lua, 2);
    lua_pushcclosure(lua, next_match, 3);
    return 1;
}

/* Appends gsub's third argument, a string, with captures in place of %0 to %9. */
static void put_template(lua_State *lua, const struct matcher *matcher, luaL_Buffer *result)
{
    size_t size;
    const char *text = lua_tolstring(lua, 3, &size);
    cage_work(lua, 1 + size);
    for (size_t i = 0; i < size; i++) {
        if (text[i] == '%' && isdigit((uint8_t)text[++i])) {
            push_capture(lua, matcher, text[i] - '1');
            luaL_addvalue(result);
        } else {
            luaL_addchar(result, text[i]);
        }
    }
}

/* Appends what gsub's third argument, a table or a function, gives for the match. */
static void put_looked_up(lua_State *lua, const struct matcher *matcher, luaL_Buffer *result)
{
    if (lua_istable(lua, 3)) {
        push_capture(lua, matcher, 0);
        lua_gettable(lua, 3);
    } else {
        lua_pushvalue(lua, 3);
        lua_call(lua, push_captures(lua, matcher, 1), 1);
    }
    if (!lua_toboolean(lua, -1)) {
        lua_pop(lua, 1);
        push_capture(lua, matcher, -1);
    }
    if (!lua_isstring(lua, -1))
        luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
    luaL_addvalue(result);
}

int pattern_gsub(lua_State *lua)
{
    const char *copied = luaL_checkstring(lua, 1);
    luaL_checkstring(lua, 2);
    int count = 0, count_max = luaL_optint(lua, 4, INT_MAX);
    bool is_template = lua_isstring(lua, 3);
    luaL_argcheck(lua, is_template || lua_istable(lua, 3) || lua_isfunction(lua, 3), 3,
                  "string/function/table expected");
    struct matcher *matcher = push_matcher(lua, true);
    luaL_Buffer result;
    luaL_buffinit(lua, &result);
    for (; count < count_max && search(lua, matcher); count++) {
        luaL_checkstack(lua, LUA_MINSTACK, "too many pieces");
        luaL_addlstring(&result, copied, (size_t)(matcher->from - copied));
        (is_template ? put_template : put_looked_up)(lua, matcher, &result);
        copied = matcher->to;
    }
    luaL_addlstring(&result, copied, (size_t)(matcher->end - copied));
    luaL_pushresult(&result);
    lua_pushinteger(lua, count);
    return 2;
}
