#include "daemon/admin/json_parts.h"

#include <math.h>
#include <string.h>

json_t *ms_json(double ms)
{
    return ms >= 0 ? json_real(round(ms * 1000) / 1000) : json_null();
}

const char *key_text(struct hb_key key, key_printer *print, char out[KEY_PRINT_BYTES])
{
    struct key k = {.n = key.n <= KEY_MAX_BYTES ? key.n : 0};
    if (k.n > 0)
        memcpy(k.raw, key.p, k.n);
    print(&k, out);
    return out;
}

json_t *key_json(struct hb_key key, key_printer *print)
{
    char text[KEY_PRINT_BYTES];
    return json_string(key_text(key, print, text));
}
