/*
 * Exercises src/io/net/hostport.c on an address from the command line or the configuration.
 *
 * An address splits exactly if it has a colon. The port has no colon, and joining the parts gives
 * the address again.
 */
#include "fuzz/target.h"
#include "io/net/hostport.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void check_parts(const char *address, const struct hostport *parts)
{
    size_t size = strlen(address) + 1;
    char *joined = malloc(size);
    if (joined == NULL)
        return;
    int n = snprintf(joined, size, parts->bracketed ? "[%.*s]:%s" : "%.*s:%s", (int)parts->host.n,
                     parts->host.p, parts->port);
    if ((size_t)n != size - 1 || strcmp(joined, address) != 0 || strchr(parts->port, ':') != NULL)
        abort();
    free(joined);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *address = calloc(size + 1, 1);
    if (address == NULL)
        return 0;
    if (size > 0)
        memcpy(address, data, size);
    struct hostport parts;
    bool split = hostport_split(address, &parts);
    if (split != (strchr(address, ':') != NULL))
        abort();
    if (split)
        check_parts(address, &parts);
    free(address);
    return 0;
}
