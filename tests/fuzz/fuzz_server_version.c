/*
 * Exercises src/io/amqp/server_version.c on the version that a server announces.
 *
 * The result is either all zero or a version that reads the same after it has been printed.
 */
#include "fuzz/target.h"
#include "io/amqp/server_version.h"

#include <stdio.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct server_version v = server_version_parse((struct text){(const char *)data, size});
    char printed[40];
    snprintf(printed, sizeof printed, "%u.%u.%u", v.major, v.minor, v.patch);
    struct server_version again = server_version_parse(text_of(printed));
    if (again.major != v.major || again.minor != v.minor || again.patch != v.patch)
        abort();
    return 0;
}
