/* settings.h - the settings that the cluster saves, by name, from FEATURE_SETTINGS on.
 *
 * The store has no list of settings. Each request names its settings, and says with an action what to do with each. The
 * sessions take both from their table (redis/queue/session_keys.def).
 *
 * Configs:   a member *declares* its config when it starts. A declared value takes effect only if it differs from the
 *            last one declared, so a restart does not undo CONFIG SET, but an edited config does. A member *holds* the
 *            settings that its config has. Once all members have declared and none holds a setting, its last
 *            declaration is forgotten, and a value that came from a config gives way to the default.
 * Members:   a declaration lists the members, with the index of their CONFIG entry. It ends the declarations of other
 *            nodes, unless those have named a newer entry, because the declaring node may be behind.
 * Upgrade:   a setting that has no record yet is read from the record of its older operations (legacy_settings.c).
 * Format:    numbers are u64, little-endian. Both kinds of key are in KEYSPACE_SETTINGS.
 *            "saved:NAME"     origin, declared and holders, as in struct setting. The value follows.
 *            "declarations"   a member's ID and its CONFIG index for each slot. A free slot has the ID 0.
 *
 * STORE_SAVE_SETTINGS node [action name value]...   `node` is a row of u64 (enum setting_node), and an action is one
 *                                                   byte. CONFIG SET changes all settings or none, and gets OK. A
 *                                                   declaration gets a simple string with one outcome per setting.
 * STORE_READ_SETTINGS name...                       replies 'M', the record of eviction/maxmemory.h, and an array of
 *                                                   the values, with a null for each default. */
#ifndef STORE_SETTINGS_H
#define STORE_SETTINGS_H

#include "data/keyspace.h"

#define SETTING_BYTES_MAX 1000 /* of a name or a value */

/* The numbers and letters of these enums are a wire format. */
enum setting_origin { ORIGIN_DEFAULT, ORIGIN_CONFIG, ORIGIN_COMMAND };

enum setting_action {
    SETTING_SET = 's',       /* CONFIG SET. All other actions belong to a declaration */
    SETTING_DECLARE = 'd',   /* the config has this value */
    SETTING_HOLD = 'h',      /* likewise, but it replaces only the default. Only 1.4 sends this */
    SETTING_OVERWRITE = 'w', /* the config's value applies even if it is unchanged */
    SETTING_OMIT = 'o',      /* the config does not have the setting */
    SETTING_REVOKE = 'r',    /* likewise, and its removal also ends a value of CONFIG SET */
    SETTING_RESET = 'x',     /* the default applies again */
    SETTING_SKIP = '-'
};

enum setting_outcome {
    SETTING_AS_ASKED = '.',
    SETTING_ENDED = 'e', /* no config has the setting any more, so the default is back */
    SETTING_KEPT = 'k'   /* the default should be back, but it would let the policy evict other data */
};

enum setting_node {
    NODE_MEMBER_ID,       /* of the declaring node; 0 for CONFIG SET */
    NODE_MEMORY_BYTES,    /* the limit in its config */
    NODE_CAPACITY_MAX,    /* how far CONFIG SET may raise maxmemory beyond that (eviction/view.h) */
    NODE_NEEDS_MAXMEMORY, /* as in struct maxmemory */
    NODE_CONFIG_INDEX,
    NODE_MEMBERS /* the IDs of all members begin here */
};

struct setting {
    enum setting_origin origin;
    uint64_t declared; /* setting_checksum() of the last declaration; 0: there is none */
    uint64_t holders;  /* one bit for each slot of "declarations" */
    struct text value; /* empty for ORIGIN_DEFAULT; valid until the data changes */
};

uint64_t setting_checksum(struct text value);

/* Returns the string under a key of KEYSPACE_SETTINGS, or an empty text. */
struct text setting_record(const struct databases *databases, struct text key_name);

/* Returns a setting. The settings of memory are not for this function: use maxmemory_load(). */
struct setting setting_load(const struct databases *databases, const char *name);

/* These two apply the older operations, and return false below FEATURE_SETTINGS. A node that has not yet learned of
 * that level still sends them. */
struct store_call;
bool setting_set(struct store_call *call, const char *name, struct text value);
bool setting_declare(struct store_call *call, const char *name, struct text value);

/* ---- legacy_settings.c ---- */

/* Returns what the operations below FEATURE_SETTINGS have stored. The value may be written into text, which has
 * SETTING_BYTES_MAX bytes. Only the settings of memory need it. */
struct setting legacy_setting_load(const struct databases *databases, struct text name, char *text);

#endif
