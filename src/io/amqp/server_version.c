#include "io/amqp/server_version.h"

enum { MAX_DIGITS = 5 };

/* Reads a number at `*at` and moves past it. False when there is none, or it is too long. */
static bool read_number(struct text t, size_t *at, unsigned *out)
{
    size_t start = *at;
    *out = 0;
    for (; *at < t.n && t.p[*at] >= '0' && t.p[*at] <= '9'; (*at)++) {
        if (*at - start == MAX_DIGITS)
            return false;
        *out = *out * 10 + (unsigned)(t.p[*at] - '0');
    }
    return *at > start;
}

static bool read_dot(struct text t, size_t *at)
{
    if (*at == t.n || t.p[*at] != '.')
        return false;
    (*at)++;
    return true;
}

struct server_version server_version_parse(struct text t)
{
    struct server_version v = {0};
    size_t at = 0;
    bool valid = read_number(t, &at, &v.major) && read_dot(t, &at) && read_number(t, &at, &v.minor);
    if (valid && read_dot(t, &at))
        valid = read_number(t, &at, &v.patch);
    return valid && server_version_is_known(v) ? v : (struct server_version){0};
}

bool server_version_is_known(struct server_version v)
{
    return v.major > 0;
}

bool server_version_at_least(struct server_version v, unsigned major, unsigned minor)
{
    return server_version_is_known(v) &&
           (v.major > major || (v.major == major && v.minor >= minor));
}

uint32_t server_version_frame_min(struct server_version v)
{
    return server_version_at_least(v, 4, 1) ? 8192 : 4096;
}
