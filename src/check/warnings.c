#include "check/warnings.h"

#include "config/exposure.h"

json_t *warnings_json(const struct conf *c)
{
    struct exposure found[EXPOSURE_MAX];
    size_t n = exposure_find(c, found);
    json_t *all = json_array();
    for (const struct exposure *e = found; e < found + n; e++) {
        json_t *what = json_sprintf("%s is not a loopback address, so %s", e->address, e->risk);
        json_t *one = json_pack("{s:s, s:o, s:s}", "where", e->option, "what", what, "fix", e->fix);
        if (json_array_append_new(all, one) < 0) {
            json_decref(all);
            return NULL;
        }
    }
    return all;
}
