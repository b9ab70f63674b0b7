#include "io/net/hostport.h"

#include <string.h>

bool hostport_split(const char *address, struct hostport *out)
{
    const char *colon = strrchr(address, ':');
    if (colon == NULL)
        return false;
    size_t n = (size_t)(colon - address);
    out->bracketed = n >= 2 && address[0] == '[' && address[n - 1] == ']';
    out->host = out->bracketed ? (struct text){address + 1, n - 2} : (struct text){address, n};
    out->port = colon + 1;
    return true;
}
