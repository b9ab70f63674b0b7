#include "daemon/named_log.h"

#include <stdio.h>
#include <string.h>

static void keep_fields(void *ctx, enum log_level level, const char *event, const char *fields)
{
    snprintf(ctx, NAMED_LOG_FIELD_BYTES, "%s", fields);
}

static void quote(const char *name, char out[NAMED_LOG_FIELD_BYTES])
{
    struct log_sink sink = {.write = keep_fields, .ctx = out, .level = LOG_ERROR};
    out[0] = '\0';
    if (name != NULL)
        log_event(&sink, LOG_ERROR, "", LOG_Q, name);
}

/* The value of a field, up to the end of the line, or NULL. Text in quotes is passed over. */
static const char *find_field(const char *fields, const char *name)
{
    size_t n = strlen(name);
    bool quoted = false;
    for (const char *p = fields; *p != '\0'; p++) {
        if (!quoted && (p == fields || p[-1] == ' ') && strncmp(p, name, n) == 0 && p[n] == '=')
            return p + n + 1;
        if (*p == '"')
            quoted = !quoted;
        p += *p == '\\' && p[1] != '\0';
    }
    return NULL;
}

/* Some events use the field `queue` for another queue, such as the work queue. They get the field `intake`. */
static const char *field_for_queue(const struct named_log *l, const char *fields)
{
    const char *value = find_field(fields, "queue");
    if (l->queue[0] == '\0' || value == NULL)
        return l->queue[0] != '\0' ? " queue=" : NULL;
    bool names_it = strncmp(value, l->queue, strlen(l->queue)) == 0;
    return names_it || find_field(fields, "intake") != NULL ? NULL : " intake=";
}

static void write_named(void *ctx, enum log_level level, const char *event, const char *fields)
{
    const struct named_log *l = ctx;
    char line[3 * NAMED_LOG_FIELD_BYTES];
    const char *field = field_for_queue(l, fields);
    snprintf(line, sizeof line, "vhost=%s%s%s%s%s", l->vhost, field != NULL ? field : "",
             field != NULL ? l->queue : "", fields[0] != '\0' ? " " : "", fields);
    l->parent->write(l->parent->ctx, level, event, line);
}

void named_log_init(struct named_log *l, const struct log_sink *parent, const char *vhost,
                    const char *queue)
{
    l->parent = parent;
    l->sink = (struct log_sink){write_named, l, parent->level};
    quote(vhost, l->vhost);
    quote(queue, l->queue);
}
