/* dice.h - random numbers that depend only on the seed (splitmix64). Each thread needs its own. */
#ifndef CHAOS_DICE_H
#define CHAOS_DICE_H

#include <stdint.h>

struct dice {
    uint64_t state;
};

/* Each decision has its own sequence of random numbers, which depends on the purpose and a number. So it does not
 * matter how many numbers other decisions have used. */
enum dice_purpose { DICE_SETTINGS, DICE_CLIENTS, DICE_WEATHER, DICE_FAULT, DICE_LIFE, DICE_VERDICT };
struct dice dice_for(uint64_t seed, enum dice_purpose purpose, uint64_t number);

uint64_t dice_roll(struct dice *dice);
int64_t dice_between(struct dice *dice, int64_t low, int64_t high); /* from low to high - 1; low < high */
bool dice_chance(struct dice *dice, double share);

#endif
