/* reclaim.h - when the store frees what is gone (data/tidy.h), and how much. All nodes must remove the same keys.
 *
 * Each entry frees a portion that grows with the time since the entry before. Below FEATURE_RECLAIM, that is all. From
 * that level on, this portion is small enough for any machine, and there are three more rules:
 *
 * Pace:      while there is a backlog, the leader logs larger portions. It chooses their size by the time that they
 *            take (redis/configuring/tidier.h). That choice is no part of a feature level.
 * Floods:    an entry frees at least as many keys and fields as it gives an expiry to. So clients cannot add
 *            short-lived keys faster than they are freed.
 * Room:      an operation that gets -OOM has changed nothing. If there are expired keys or fields, enough of them are
 *            removed, and the operation runs again. In a trial, the removal is one of the effects. Data that lie far
 *            above a lowered limit are left to the leader's pace, because one write must not free millions.
 *
 * STORE_TIDY count        frees this many keys, fields and pieces of trees (u64).
 * STORE_RECLAIM numbers   takes a set of databases and a number of bytes (u64), as databases_reclaim() does. */
#ifndef STORE_RECLAIM_H
#define STORE_RECLAIM_H

#include "store/call.h"

/* Returns how much an entry frees in any case. passed_us: the time since the entry before. */
size_t reclaim_portion(uint32_t feature_level, int64_t passed_us);

/* Frees expired keys and fields to end a shortage. Returns whether it has freed any. Call it between two operations,
 * because it may change any hash. Puts no reply. */
bool reclaim_room(const struct store_call *call, struct shortage shortage);

#endif
