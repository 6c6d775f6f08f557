/* messages.h - the checker for PUBLISH and SUBSCRIBE. It judges what the clients of broadcast.h hear.
 *
 * The first store that applies an entry shows which messages it holds. So the checker knows the one order of all
 * messages, even of those that nobody hears.
 *
 * - A message is in the order at most once. It is there before its PUBLISH is answered, so the order respects real
 *   time. It is behind the answered messages that its connection has sent earlier. A refused message is never there.
 * - A subscriber hears messages in this order, once for each subscription that matches, and without a gap.
 * - A subscription hears each message that enters the order after the confirmation has arrived. It hears none that was
 *   there before SUBSCRIBE was sent.
 * - It hears each message that was there when UNSUBSCRIBE or RESET was sent before the answer to that.
 * - A subscription also hears a *chaser*: a message whose PUBLISH its node got right after the SUBSCRIBE. */
#ifndef SIM_MESSAGES_H
#define SIM_MESSAGES_H

#include "resp/text.h"
#include "sim/world.h"

#define MESSAGES_CHANNELS 3
#define MESSAGES_CHANNEL  "news:%d"
#define MESSAGES_TOPICS   5 /* the channels, and then the patterns */

extern const char *const MESSAGES_TOPIC_NAMES[MESSAGES_TOPICS];

/* The subscriptions of one connection, and the messages that it has heard. A new connection begins with zeros. Places
 * in the order count from 1. */
struct hearer {
    struct hearing {
        bool is_confirmed; /* SUBSCRIBE was confirmed, and UNSUBSCRIBE not yet */
        int leaving;       /* UNSUBSCRIBEs without a confirmation */
        int first_place;   /* earlier messages must not come, or not again */
        int due_place;     /* this message and all later ones must come */
    } topics[MESSAGES_TOPICS];
    int last_place; /* of the newest message that it has heard */
};

struct messages *messages_new(struct sim *sim); /* free() frees it */

/* Notes the messages in the news of an entry. Called once for each entry, in the order of the log. */
void messages_follow(struct messages *messages, struct text news);
int messages_count(const struct messages *messages); /* the place of the newest one */

/* ---- Publishers ---- */

bool messages_have_room(const struct messages *messages, int count);
/* Notes a new message, and returns its number, from 1. The number is also the text of the message. */
int messages_begin(struct messages *messages, int channel);
/* Judges an answered PUBLISH. earlier: the previous answered message of the same connection; 0: none. */
void messages_answered(struct messages *messages, int number, int earlier);
void messages_check_published(const struct messages *messages); /* all answered ones; call it when all is applied */
void messages_refused(struct messages *messages, int number);

/* ---- Subscribers ---- */

/* Notes the confirmation of a SUBSCRIBE. count_before: messages_count() when the command was sent.
 * chaser: its number; 0: there is none. */
void messages_subscribed(const struct messages *messages, struct hearer *hearer, int topic, int count_before,
                         int chaser);
/* Notes the confirmation of an UNSUBSCRIBE or a RESET. count_before: as above. */
void messages_unsubscribed(const struct messages *messages, struct hearer *hearer, int topic, int count_before);
void messages_heard(const struct messages *messages, struct hearer *hearer, int topic, int channel, int number);

int messages_find_unheard(const struct messages *messages, const struct hearer *hearer); /* a due message; 0: none */
int messages_count_copies(const struct messages *messages, const struct hearer *hearer, int number); /* that it gets */

#endif
