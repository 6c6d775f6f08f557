/* speech.h - translates between the model of the store (store_model.h) and the Redis protocol, for the clients of
 * users.h. A reply that is not valid fails the run. */
#ifndef SIM_SPEECH_H
#define SIM_SPEECH_H

#include "base/buffer.h"
#include "sim/checks/store_model.h"
#include "sim/sim.h"

/* ---- Writing requests ---- */

void speech_key_name(int group, int key, char name[SIM_KEY_TEXT_MAX]);
void speech_put_words(struct mailraft_buffer *out, int count, ...); /* each word is a C string */

/* Puts the command of a deed. script: NULL, or the text or SHA-1 of a script that gets the command as arguments. */
void speech_put_deed(struct mailraft_buffer *out, const struct model_deed *deed, int group, const char *eval,
                     const char *script);
void speech_put_watch(struct mailraft_buffer *out, const struct model_call *call, int group);

/* ---- Reading replies ---- */

struct heard {
    char kind; /* first byte; '_' for nil in all forms */
    int64_t number;
    struct model_text text;
};

/* Takes a reply, or the head of an array. Returns false if it is not complete yet. */
bool speech_take_reply(const struct mailraft_buffer *input, size_t *at, struct heard *reply);

/* Returns whether a reply is of this kind, and its text has this beginning. */
bool speech_says(const struct heard *reply, char kind, const char *begin);

/* Returns the answer to a deed. Fails the run if no deed can have this reply. */
struct model_answer speech_answer_of(const struct heard *reply);

#endif
