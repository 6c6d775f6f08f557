/* Applies SET of the key "wrong" wrongly, as a node with damaged memory might. All other keys go to the store's own
 * store_set(), which is compiled as right_set() for this program. */
#include <string.h>

#include "store/call.h"

void right_set(struct store_call *call);

void store_set(struct store_call *call)
{
    static const struct text WRONG = {(const uint8_t *)"wrong", 5};
    struct text arguments[2];
    struct store_call changed = *call;
    if (call->count == 2 && text_equals(call->arguments[0], WRONG)) {
        arguments[0] = call->arguments[0];
        arguments[1] = (struct text){(const uint8_t *)"bits", 4};
        changed.arguments = arguments;
    }
    right_set(&changed);
}
