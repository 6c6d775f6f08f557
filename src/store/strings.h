/* strings.h - operations on values: GET, SET, APPEND, INCR and their like. A value is a string of bytes. INCR and its
 * like read it as a number (number.h). */
#ifndef STORE_STRINGS_H
#define STORE_STRINGS_H

#include "store/call.h"

void store_get(struct store_call *call);
void store_set(struct store_call *call);
void store_setnx(struct store_call *call);
void store_setex(struct store_call *call);
void store_psetex(struct store_call *call);
void store_getset(struct store_call *call);
void store_getdel(struct store_call *call);
void store_delex(struct store_call *call);
void store_delifeq(struct store_call *call);
void store_getex(struct store_call *call);
void store_append(struct store_call *call);
void store_strlen(struct store_call *call);
void store_getrange(struct store_call *call);
void store_setrange(struct store_call *call);
void store_incr(struct store_call *call);
void store_decr(struct store_call *call);
void store_incrby(struct store_call *call);
void store_decrby(struct store_call *call);
void store_incrbyfloat(struct store_call *call);
void store_mget(struct store_call *call);
void store_mset(struct store_call *call);
void store_msetnx(struct store_call *call);

#endif
