/* key_slot.h - the hash slots into which a Redis Cluster divides its keys. */
#ifndef RESP_KEY_SLOT_H
#define RESP_KEY_SLOT_H

#include "resp/text.h"

#define SLOT_COUNT 16384

unsigned key_slot(struct text key);

#endif
