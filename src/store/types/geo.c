/* geo.c - operations on places, which are members of sorted sets: GEOADD, GEOSEARCH and their like.
 *
 * Scores:    the map is a grid of 2^26 columns and as many rows. A score has a place's row in its even bits,
 *            and its column in the odd ones. So an aligned square of the grid is one range of scores. The
 *            eastern and the northern edge get the number 2^26, as in Redis.
 * Floats:    a search can store its result, so all nodes must compute the same bits. IEEE 754 promises this for + - * /
 *            and sqrt, but not for sin and asin. So this file sums their series itself. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "resp/number.h"
#include "store/feature.h"
#include "store/types/builder.h"
#include "store/types/zsets.h"

/* A fused multiply-add would round differently. gcc lacks this pragma, but fuses nothing with -std=c23. */
#ifdef __clang__
#pragma STDC FP_CONTRACT OFF
#endif

#define GRID           (INT64_C(1) << 26)
#define LONGITUDE_MAX  180.0
#define LATITUDE_MAX   85.05112878
#define EARTH_RADIUS_M 6372797.560856
#define DEGREE         (M_PI / 180)

struct place {
    double longitude, latitude; /* in degrees */
};

/* ---- Distances ---- */

/* Returns the sine of an angle from 0 to pi. */
static double sine(double angle)
{
    double x = fmin(angle, M_PI - angle), sum = 0, term = x;
    for (int n = 2; sum + term != sum; n += 2) {
        sum += term;
        term *= -x * x / (n * (n + 1));
    }
    return sum;
}

/* Returns the arcsine of a number that is not negative. A number above 1 counts as 1. */
static double arcsine(double x)
{
    if (x > 0.5) /* the series would converge slowly */
        return M_PI_2 - 2 * arcsine(sqrt((1 - fmin(x, 1)) / 2));
    double sum = 0, term = x;
    for (int n = 1; sum + term != sum; n += 2) {
        sum += term;
        term *= x * x * (n * n) / ((n + 1) * (n + 2));
    }
    return sum;
}

/* Returns the length of a circle of latitude, as a share of the equator. */
static double girth_at(double latitude)
{
    return sine((90 - fabs(latitude)) * DEGREE);
}

/* Applies the haversine formula. */
static double meters_between(struct place a, struct place b)
{
    double north = sine(fabs(a.latitude - b.latitude) * DEGREE / 2);
    double east = sine(fabs(a.longitude - b.longitude) * DEGREE / 2);
    return 2 * EARTH_RADIUS_M *
           arcsine(sqrt(north * north + girth_at(a.latitude) * girth_at(b.latitude) * east * east));
}

/* ---- The grid ---- */

/* Returns a column or a row. edge: the highest longitude or latitude. */
static int64_t line_of(double degrees, double edge)
{
    return (int64_t)floor((degrees + edge) / (2 * edge) * GRID);
}

static int64_t interleave(int64_t column, int64_t row)
{
    int64_t bits = 0;
    for (int i = 26; i >= 0; i--)
        bits = bits << 2 | (column >> i & 1) << 1 | (row >> i & 1);
    return bits;
}

static int64_t score_of(struct place place)
{
    return interleave(line_of(place.longitude, LONGITUDE_MAX), line_of(place.latitude, LATITUDE_MAX));
}

/* Returns the middle of the column or row whose number is in the even bits. */
static double degrees_of(int64_t bits, double edge)
{
    uint64_t number = 0;
    for (int i = 62; i >= 0; i -= 2)
        number = number << 1 | (bits >> i & 1);
    double line = (double)number;
    double begin = line / GRID * (2 * edge) - edge, end = (line + 1) / GRID * (2 * edge) - edge;
    return fmin((begin + end) / 2, edge);
}

/* Returns a member's score as an integer, or 0 if it does not fit: ZADD may have set any score. */
static int64_t bits_of(struct item member)
{
    double score = score_of_order(member.order);
    return score >= 0 && score < 0x1p63 ? (int64_t)score : 0;
}

static struct place place_of(struct item member)
{
    return (struct place){degrees_of(bits_of(member) >> 1, LONGITUDE_MAX), degrees_of(bits_of(member), LATITUDE_MAX)};
}

static bool find_place(const struct collection *zset, struct text name, struct place *place)
{
    size_t rank;
    bool found = collection_find(zset, name, &rank);
    if (found)
        *place = place_of(tree_at(&zset->items, rank));
    return found;
}

/* ---- Arguments and answers ---- */

static bool read_place(struct store_call *call, const struct text *arguments, struct place *place)
{
    if (!zset_read_double(call, arguments[0], NULL, &place->longitude) ||
        !zset_read_double(call, arguments[1], NULL, &place->latitude))
        return false;
    if (fabs(place->longitude) <= LONGITUDE_MAX && fabs(place->latitude) <= LATITUDE_MAX)
        return true;
    reply_put_error(call->out, "ERR invalid longitude,latitude pair %f,%f", place->longitude, place->latitude);
    return false;
}

static bool read_unit(struct store_call *call, struct text argument, double *unit_m)
{
    static const struct {
        const char *name;
        double meters;
    } UNITS[] = {{"M", 1}, {"KM", 1000}, {"FT", 0.3048}, {"MI", 1609.34}};
    for (size_t i = 0; i < sizeof UNITS / sizeof *UNITS; i++)
        if (store_is_option(argument, UNITS[i].name)) {
            *unit_m = UNITS[i].meters;
            return true;
        }
    return store_refuse(call, "unsupported unit provided. please use M, KM, FT, MI");
}

static void put_distance(struct store_call *call, double distance)
{
    char text[32];
    snprintf(text, sizeof text, "%.4f", distance);
    reply_put_text(call->out, text);
}

static void put_place(struct store_call *call, struct place place)
{
    reply_put_array(call->out, 2);
    for (int i = 0; i < 2; i++) {
        char text[NUMBER_FLOAT_MAX];
        size_t size = number_write_float(text, i == 0 ? place.longitude : place.latitude);
        if (call->resp3)
            buffer_print(call->out, ",%.*s\r\n", (int)size, text);
        else
            reply_put_bulk(call->out, text, size);
    }
}

/* Puts a standard geohash, whose grid reaches to the poles. Its last digit is always 0, as in Redis. */
static void put_geohash(struct store_call *call, struct place place)
{
    int64_t bits = interleave(line_of(place.longitude, LONGITUDE_MAX), line_of(place.latitude, 90));
    char text[] = "..........0";
    for (int i = 0; i < 10; i++)
        text[i] = "0123456789bcdefghjkmnpqrstuvwxyz"[bits >> (47 - 5 * i) & 31];
    reply_put_text(call->out, text);
}

/* ---- Single places ---- */

static bool read_score(struct store_call *call, const struct text *arguments, double *score)
{
    struct place place;
    if (!read_place(call, arguments, &place))
        return false;
    *score = (double)score_of(place);
    return true;
}

void store_geoadd(struct store_call *call)
{
    struct zset_adding adding = {.width = 3, .read_score = read_score};
    if (!zset_read_adding(call, &adding) || (adding.nx && adding.xx))
        store_put_syntax_error(call);
    else
        zset_add(call, &adding);
}

static void put_each(struct store_call *call, void (*put)(struct store_call *, struct place),
                     void (*put_absent)(struct mailraft_buffer *, bool resp3))
{
    const struct collection *zset = store_open(call, call->arguments[0], TYPE_ZSET);
    struct place place;
    if (zset == NULL)
        return;
    reply_put_array(call->out, call->count - 1);
    for (size_t i = 1; i < call->count && call->out->size <= call->answer_bytes_max; i++)
        if (find_place(zset, call->arguments[i], &place))
            put(call, place);
        else
            put_absent(call->out, call->resp3);
}

void store_geopos(struct store_call *call)
{
    put_each(call, put_place, reply_put_null_array);
}

void store_geohash(struct store_call *call)
{
    put_each(call, put_geohash, reply_put_null);
}

void store_geodist(struct store_call *call)
{
    const struct collection *zset;
    struct place from, to;
    double unit_m = 1;
    if (call->count > 4) {
        store_put_syntax_error(call);
        return;
    }
    if ((call->count == 4 && !read_unit(call, call->arguments[3], &unit_m)) ||
        (zset = store_open(call, call->arguments[0], TYPE_ZSET)) == NULL)
        return;
    if (find_place(zset, call->arguments[1], &from) && find_place(zset, call->arguments[2], &to))
        put_distance(call, meters_between(from, to) / unit_m);
    else
        reply_put_null(call->out, call->resp3);
}

/* ---- The arguments of a search ---- */

struct search {
    const struct collection *zset;
    size_t at;         /* the next argument to read */
    bool is_georadius; /* the centre and the radius follow the key, and are not options */
    bool from_member, from_place, by_radius, by_box, with_distance, with_hash, with_place, any, stores_distance;
    struct place centre;
    double east, north, unit_m; /* how far the area reaches from its centre, and the unit of both */
    int direction;              /* 1: the nearest first; -1: the farthest first; 0: by score */
    int64_t count;              /* 0: all */
    const struct text *target;  /* the key for the result; NULL: the result is the answer */
    int64_t centre_square;      /* the first score of the square that search_centre() has searched; -1: none */
    struct hit *hits;
    size_t hit_count, hit_room;
};

static const struct text *take(const struct store_call *call, struct search *search, size_t count)
{
    search->at += count;
    return &call->arguments[search->at - count];
}

/* Takes the next argument if it is this option, and if enough values follow it. */
static bool take_option(const struct store_call *call, struct search *search, const char *option, size_t values)
{
    bool fits = search->at + values < call->count && store_is_option(call->arguments[search->at], option);
    search->at += fits;
    return fits;
}

static bool read_member(struct store_call *call, struct search *search)
{
    return find_place(search->zset, *take(call, search, 1), &search->centre) || collection_is_empty(search->zset) ||
           store_refuse(call, "could not decode requested zset member");
}

static bool read_radius(struct store_call *call, const struct text *values, struct search *search)
{
    if (!zset_read_double(call, values[0], "need numeric radius", &search->east))
        return false;
    search->north = search->east;
    return search->east < 0 ? store_refuse(call, "radius cannot be negative")
                            : read_unit(call, values[1], &search->unit_m);
}

static bool read_box(struct store_call *call, const struct text *values, struct search *search)
{
    double width, height;
    if (!zset_read_double(call, values[0], "need numeric width", &width) ||
        !zset_read_double(call, values[1], "need numeric height", &height))
        return false;
    if (width < 0 || height < 0)
        return store_refuse(call, "height or width cannot be negative");
    search->east = width / 2;
    search->north = height / 2;
    return read_unit(call, values[2], &search->unit_m);
}

static bool read_geosearch_option(struct store_call *call, struct search *search)
{
    if (!search->from_place && take_option(call, search, "FROMMEMBER", 1))
        return search->from_member = read_member(call, search);
    if (!search->from_member && take_option(call, search, "FROMLONLAT", 2))
        return search->from_place = read_place(call, take(call, search, 2), &search->centre);
    if (!search->by_box && take_option(call, search, "BYRADIUS", 2))
        return search->by_radius = read_radius(call, take(call, search, 2), search);
    if (!search->by_radius && take_option(call, search, "BYBOX", 3))
        return search->by_box = read_box(call, take(call, search, 3), search);
    search->stores_distance = search->target != NULL && take_option(call, search, "STOREDIST", 0);
    return search->stores_distance || store_refuse(call, "syntax error");
}

static bool read_georadius_option(struct store_call *call, struct search *search)
{
    search->stores_distance = take_option(call, search, "STOREDIST", 1);
    if (call->is_read || !(search->stores_distance || take_option(call, search, "STORE", 1)))
        return store_refuse(call, "syntax error");
    search->target = take(call, search, 1);
    return true;
}

static bool read_option(struct store_call *call, struct search *search)
{
    if (take_option(call, search, "WITHDIST", 0))
        search->with_distance = true;
    else if (take_option(call, search, "WITHHASH", 0))
        search->with_hash = true;
    else if (take_option(call, search, "WITHCOORD", 0))
        search->with_place = true;
    else if (take_option(call, search, "ANY", 0))
        search->any = true;
    else if (take_option(call, search, "ASC", 0))
        search->direction = 1;
    else if (take_option(call, search, "DESC", 0))
        search->direction = -1;
    else if (take_option(call, search, "COUNT", 1))
        return store_read_integer(call, *take(call, search, 1), &search->count) &&
               (search->count > 0 || store_refuse(call, "COUNT must be > 0"));
    else
        return search->is_georadius ? read_georadius_option(call, search) : read_geosearch_option(call, search);
    return true;
}

/* Reads the centre and the radius of GEORADIUS and its like. Redis ignores the radius around a member if the key is
 * absent. */
static bool read_circle(struct store_call *call, struct search *search)
{
    search->by_radius = true;
    search->from_place = call->op == STORE_GEORADIUS || call->op == STORE_GEORADIUS_RO;
    search->from_member = !search->from_place;
    if (!(search->from_place ? read_place(call, take(call, search, 2), &search->centre) : read_member(call, search)))
        return false;
    const struct text *radius = take(call, search, 2);
    return (search->from_member && collection_is_empty(search->zset)) || read_radius(call, radius, search);
}

static bool read_search(struct store_call *call, struct search *search)
{
    if (search->is_georadius && !read_circle(call, search))
        return false;
    while (search->at < call->count)
        if (!read_option(call, search))
            return false;
    if (search->count > 0 && !search->any && search->direction == 0)
        search->direction = 1;
    if (search->target != NULL && (search->with_distance || search->with_hash || search->with_place))
        reply_put_error(call->out, "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                        search->is_georadius ? "STORE option in GEORADIUS" : "GEOSEARCHSTORE");
    else if (!search->from_member && !search->from_place)
        reply_put_error(call->out, "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for %s", call->name);
    else if (!search->by_radius && !search->by_box)
        reply_put_error(call->out, "ERR exactly one of BYRADIUS and BYBOX can be specified for %s", call->name);
    else
        return !search->any || search->count > 0 || store_refuse(call, "the ANY argument requires COUNT argument");
    return false;
}

/* ---- Searching ---- */

struct hit {
    double priority; /* the distance times the search's direction */
    size_t rank;
};

static bool covers(const struct search *search, struct place place)
{
    if (search->by_radius)
        return meters_between(search->centre, place) <= search->east * search->unit_m;
    struct place corner = {search->centre.longitude, place.latitude};
    return meters_between(search->centre, corner) <= search->north * search->unit_m &&
           meters_between(corner, place) <= search->east * search->unit_m;
}

static double distance_to(const struct search *search, struct item member)
{
    return meters_between(search->centre, place_of(member)) / search->unit_m;
}

static void add_hit(struct search *search, struct hit hit)
{
    if (search->hit_count == search->hit_room) {
        search->hit_room = 2 * search->hit_room + 16;
        search->hits = memory_resize(search->hits, search->hit_room * sizeof hit);
    }
    search->hits[search->hit_count++] = hit;
}

/* Searches the places whose scores are from `first` to before `last`. */
static bool search_scores(struct store_call *call, struct search *search, int64_t first, int64_t last)
{
    size_t wanted = search->any ? (size_t)search->count : SIZE_MAX;
    if (search->hit_count >= wanted)
        return true;
    struct tree_reader reader = {.tree = &search->zset->items};
    size_t rank = zset_count_below(search->zset, order_of_score((double)first));
    size_t end = zset_count_below(search->zset, order_of_score((double)last));
    for (; rank < end && search->hit_count < wanted; rank++) {
        struct item member = tree_read(&reader, rank);
        if (!store_work_fits(call, 1))
            return false;
        store_count_work(call, 1);
        if (covers(search, place_of(member)))
            add_hit(search,
                    (struct hit){search->direction == 0 ? 0 : search->direction * distance_to(search, member), rank});
    }
    return true;
}

/* Searches the square at x, y in a grid whose squares are `side` columns wide, unless search_centre() has done that. */
static bool search_square(struct store_call *call, struct search *search, int64_t x, int64_t y, int64_t side)
{
    int64_t first = interleave(x * side, y * side);
    return first == search->centre_square || search_scores(call, search, first, first + side * side);
}

/* Searches the square of the centre from the inside out, by doubling a smaller square around the centre. A search with
 * ANY then finds its places at once, while a corner may have many that are too far away. */
static bool search_centre(struct store_call *call, struct search *search, int64_t side)
{
    int64_t centre = score_of(search->centre), size = side * side, first = centre, last = centre;
    search->centre_square = centre / size * size;
    for (int64_t part = size > 16 ? size / 16 : size; part <= size; part *= 4) {
        int64_t begin = centre / part * part;
        if (!search_scores(call, search, last, begin + part) || !search_scores(call, search, begin, first))
            return false;
        first = begin;
        last = begin + part;
    }
    return true;
}

/* Returns by how many degrees a place in the area can differ from the centre, with a margin for rounding. */
static struct place reach_of(const struct search *search)
{
    double latitude = search->north * search->unit_m / EARTH_RADIUS_M / DEGREE;
    double least_girth = girth_at(fmin(fabs(search->centre.latitude) + latitude, LATITUDE_MAX));
    double angle = fmin(search->east * search->unit_m / EARTH_RADIUS_M, M_PI);
    return (struct place){2 * arcsine(sine(angle / 2) / least_girth) / DEGREE + 1e-5, latitude + 1e-5};
}

/* Searches a few squares that cover the area. Columns wrap around, and GRID is added to keep them positive. */
static bool search_area(struct store_call *call, struct search *search)
{
    struct place centre = search->centre, reach = reach_of(search);
    int64_t west = GRID + line_of(centre.longitude - reach.longitude, LONGITUDE_MAX);
    int64_t east = GRID + line_of(centre.longitude + reach.longitude, LONGITUDE_MAX);
    int64_t south = line_of(fmax(centre.latitude - reach.latitude, -LATITUDE_MAX), LATITUDE_MAX);
    int64_t north = line_of(fmin(centre.latitude + reach.latitude, LATITUDE_MAX), LATITUDE_MAX);
    int64_t side = 2;
    while (east - west > 4 * side || north - south > 4 * side)
        side *= 2;
    int64_t around = GRID / side;
    search->centre_square = -1;
    if (search->any && (call->is_read || call->feature_level >= FEATURE_GEO_CENTRE) &&
        !search_centre(call, search, side))
        return false;
    for (int64_t y = south / side; y <= north / side; y++)
        for (int64_t x = west / side; x <= east / side && x < west / side + around; x++) {
            bool is_at_edge = x % around == 0; /* the eastern edge is the same meridian */
            if (!search_square(call, search, x % around, y, side) ||
                (is_at_edge && !search_square(call, search, around, y, side)))
                return false;
        }
    return true;
}

static int compare_hits(const void *left, const void *right)
{
    const struct hit *a = left, *b = right;
    if (a->priority != b->priority)
        return a->priority < b->priority ? -1 : 1;
    return (a->rank > b->rank) - (a->rank < b->rank);
}

static void put_hits(struct store_call *call, const struct search *search)
{
    size_t details = (size_t)search->with_distance + search->with_hash + search->with_place;
    reply_put_array(call->out, search->hit_count);
    for (size_t i = 0; i < search->hit_count; i++) {
        struct item member = tree_at(&search->zset->items, search->hits[i].rank);
        if (details > 0)
            reply_put_array(call->out, 1 + details);
        if (!store_put_bulk(call, member.name))
            return;
        if (search->with_distance)
            put_distance(call, distance_to(search, member));
        if (search->with_hash)
            reply_put_integer(call->out, bits_of(member));
        if (search->with_place)
            put_place(call, place_of(member));
    }
}

static void save_hits(struct store_call *call, const struct search *search)
{
    struct builder copy = {.result = store_open_new(call, TYPE_ZSET)};
    for (size_t i = 0; i < search->hit_count; i++) {
        struct item member = tree_at(&search->zset->items, search->hits[i].rank);
        if (search->stores_distance)
            member.order = order_of_score(distance_to(search, member));
        if (!zset_copy_member(call, &copy, member))
            return;
    }
    builder_end(&copy);
    store_put_stored(call, *search->target, copy.result, search->is_georadius ? "georadiusstore" : "geosearchstore");
}

static void use_hits(struct store_call *call, struct search *search)
{
    store_count_more(call, search->hit_count); /* for sorting */
    if (search->hit_count > 0)
        qsort(search->hits, search->hit_count, sizeof *search->hits, compare_hits);
    if (search->count > 0 && search->hit_count > (size_t)search->count)
        search->hit_count = (size_t)search->count;
    if (search->target != NULL)
        save_hits(call, search);
    else
        put_hits(call, search);
}

/* GEOSEARCH, GEOSEARCHSTORE, and the four forms of GEORADIUS. */
void store_geosearch(struct store_call *call)
{
    struct search search = {.is_georadius = call->op != STORE_GEOSEARCH && call->op != STORE_GEOSEARCHSTORE};
    if ((call->variant & AS_STORE) != 0)
        search.target = take(call, &search, 1);
    search.zset = store_open(call, *take(call, &search, 1), TYPE_ZSET);
    if (search.zset == NULL || !read_search(call, &search) || !store_may_work(call, 0))
        return;
    if (search_area(call, &search) && store_work_fits(call, search.hit_count))
        use_hits(call, &search);
    memory_free(search.hits);
}
