#include "daemon/admin/json_parts.h"

#include "base/num.h"
#include "io/http/json.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

json_t *ms_json(double ms)
{
    return ms >= 0 ? json_real(round(ms * 1000) / 1000) : json_null();
}

json_t *figure_json(struct named_figure f)
{
    if (f.figure.value < 0 || strstr(f.member, "_ms") != NULL)
        return ms_json(f.figure.value);
    return json_integer(llround(f.figure.value));
}

void set_member(json_t **object, const char *member, json_t *value)
{
    if (json_object_set_new(*object, member, value) < 0) {
        json_decref(*object);
        *object = NULL;
    }
}

json_t *inexact_json(const struct named_figure *figures, size_t n)
{
    json_t *all = json_object();
    for (const struct named_figure *f = figures; f < figures + n; f++)
        if (f->figure.is != FIGURE_RIGHT)
            set_member(&all, f->member,
                       json_pack("{s:s, s:s, s:s}", "is", figure_is_name(f->figure.is), "reason",
                                 figure_reason_name(f->figure.reason), "why",
                                 figure_reason_words(f->figure.reason)));
    return all;
}

json_t *with_figures(json_t *row, const struct named_figure *figures, size_t n)
{
    for (size_t i = 0; i < n; i++)
        set_member(&row, figures[i].member, figure_json(figures[i]));
    set_member(&row, "inexact", inexact_json(figures, n));
    return row;
}

const char *key_text(struct hb_key key, key_printer *print, char out[KEY_PRINT_BYTES])
{
    struct key k = {.n = key.n <= KEY_MAX_BYTES ? key.n : 0};
    if (k.n > 0)
        memcpy(k.raw, key.p, k.n);
    print(&k, out);
    return out;
}

void rows_append(json_t **all, json_t *row)
{
    if (json_array_append_new(*all, row) < 0) {
        json_decref(*all);
        *all = NULL;
    }
}

json_t *bytes_json(const char *p, size_t n)
{
    char name[KEY_PART_BYTES + 1];
    (void)snprintf(name, sizeof name, "%.*s", (int)n, p);
    return text_json(name);
}

json_t *with_failures(json_t *row, const struct kind *k, mono_t now)
{
    json_t *more = json_pack("{s:I, s:I, s:o}", "ended_jobs", (json_int_t)k->n_ended, "failed_jobs",
                             (json_int_t)minimum(k->n_failed, k->n_ended), "last_failure_ms",
                             ms_json(k->n_failures > 0 ? mono_to_ms(now - k->failed_at) : -1));
    if (json_object_update(row, more) < 0) {
        json_decref(row);
        row = NULL;
    }
    json_decref(more);
    return row;
}

json_t *field_json(const struct field_info *field)
{
    return json_pack("{s:o, s:f, s:o, s:o}", "name", text_json(field->name), "explains",
                     round(100 * field->explains) / 100, "shortest_ms", ms_json(field->shortest_ms),
                     "longest_ms", ms_json(field->longest_ms));
}

json_t *chosen_field_json(struct pipeline *pl, struct hb_key kind)
{
    struct field_info field;
    bool is_split = pipeline_reads_fields(pl) &&
                    fields_choice(pipeline_fields(pl), (struct text){kind.p, kind.n}, &field);
    return is_split ? field_json(&field) : json_null();
}

json_t *key_json(struct hb_key key, key_printer *print)
{
    char text[KEY_PRINT_BYTES];
    return json_string(key_text(key, print, text));
}
