/* id.h - the random ids of data folders and clusters.
 *
 * A data folder gets its id when it is made. So the cluster notices if a node comes back with an empty folder, and has
 * forgotten its votes. A cluster gets its uuid from its first leader. So nodes of two clusters never mix, even if both
 * clusters have the same name.
 *
 * The two ids have different types, because one must never be taken for the other. An id of all zeros means "none". */
#ifndef BASE_ID_H
#define BASE_ID_H

#include <stdint.h>

#define DATA_ID_SIZE      16
#define CLUSTER_UUID_SIZE 16

struct data_id {
    uint8_t bytes[DATA_ID_SIZE];
};

struct cluster_uuid {
    uint8_t bytes[CLUSTER_UUID_SIZE];
};

bool data_id_is_none(const struct data_id *id);
bool data_id_equal(const struct data_id *left, const struct data_id *right);

bool cluster_uuid_is_none(const struct cluster_uuid *uuid);

/* Returns whether two nodes may belong to the same cluster: their uuids are equal, or one of them is none. A member has
 * none until it learns that the cluster is born (raft/members/membership.h). */
bool cluster_uuid_fits(const struct cluster_uuid *left, const struct cluster_uuid *right);

/* Makes a random uuid that of a *successor*, which is a cluster that was forced on a survivor of another one. Its last
 * 6 bytes stay those of the former uuid, and the 2 before them count the generations. */
void cluster_uuid_make_successor(struct cluster_uuid *uuid, const struct cluster_uuid *former);
bool cluster_uuid_succeeds(const struct cluster_uuid *later, const struct cluster_uuid *former); /* also indirectly */

#define ID_TEXT_MAX 33 /* bytes, with the final zero */

/* Writes an id as 32 hexadecimal digits, and returns text, which has ID_TEXT_MAX bytes. */
const char *id_format(const uint8_t bytes[16], char *text);

#endif
