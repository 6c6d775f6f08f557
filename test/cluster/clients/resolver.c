/* resolver.c - a preloaded library that gives the name mailraft.test several addresses.
 *
 * $RESOLVER_ADDRESSES has the addresses, with spaces between them. If $RESOLVER_ROTATES is not empty, each answer
 * begins one address later than the last, as with round-robin DNS. Otherwise the order is fixed. */
#include <dlfcn.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ADDRESS_COUNT 3

typedef int getaddrinfo_function(const char *, const char *, const struct addrinfo *, struct addrinfo **);

static unsigned first_address(void)
{
    static atomic_uint answers;
    const char *rotates = getenv("RESOLVER_ROTATES");
    return rotates != NULL && rotates[0] != '\0' ? atomic_fetch_add(&answers, 1) : 0;
}

/* The lists of several answers can be joined, because glibc's freeaddrinfo() frees each element by itself. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *req, struct addrinfo **pai)
{
    getaddrinfo_function *real = NULL;
    *(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (name == NULL || strcmp(name, "mailraft.test") != 0)
        return real(name, service, req, pai);

    char addresses[ADDRESS_COUNT][16];
    const char *list = getenv("RESOLVER_ADDRESSES");
    if (list == NULL || sscanf(list, "%15s %15s %15s", addresses[0], addresses[1], addresses[2]) != ADDRESS_COUNT)
        return EAI_NONAME;
    struct addrinfo hints = req != NULL ? *req : (struct addrinfo){.ai_family = AF_UNSPEC};
    if (hints.ai_family == AF_INET6 || (hints.ai_flags & AI_NUMERICHOST) != 0)
        return EAI_NONAME;
    hints.ai_flags &= ~AI_ADDRCONFIG; /* the machine may have only loopback addresses */

    unsigned first = first_address();
    for (unsigned i = 0; i < ADDRESS_COUNT; i++) {
        if (real(addresses[(first + i) % ADDRESS_COUNT], service, &hints, pai) != 0)
            abort();
        while (*pai != NULL)
            pai = &(*pai)->ai_next;
    }
    return 0;
}
