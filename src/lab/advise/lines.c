#include "lab/advise/lines.h"

#include "lab/recording/sources.h"

#include <stdio.h>
#include <stdlib.h>

/* Names have no control characters, so single quotes can hold any of them. */
static void put_source(FILE *f, const char *name)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.:";
    size_t n = strlen(name);
    if (n > 0 && strspn(name, plain) == n && name[n - 1] != ':') {
        fputs(name, f);
        return;
    }
    fputc('\'', f);
    for (const char *p = name; *p != '\0'; p++)
        fprintf(f, "%s%c", *p == '\'' ? "'" : "", *p);
    fputc('\'', f);
}

/* The sources of today follow the new one, as they did in the simulation for a job that lacks the field. */
static void put_list(FILE *f, const char *option, const struct job_table *t, int column,
                     const struct conf_sources *today)
{
    fprintf(f, "  %s: [", option);
    if (column != JOB_TABLE_NONE)
        put_source(f, t->columns[column].name);
    for (size_t i = 0, n = 1; column != JOB_TABLE_NONE && i < today->n && n < CONF_MAX_SOURCES;
         i++) {
        char name[SOURCE_NAME_BYTES];
        if (source_column(t, &today->v[i]) == column)
            continue;
        fputs(", ", f);
        put_source(f, source_name(&today->v[i], name));
        n++;
    }
    fputs("]\n", f);
}

static void put_changes(FILE *f, const struct advise *a)
{
    const struct advise_keys *from = &a->now->keys, *to = &a->advised->keys;
    fputs("key:\n", f);
    if (to->producer != from->producer)
        put_list(f, "producer", a->table, to->producer, &a->conf->key.producer);
    if (to->kind != from->kind)
        put_list(f, "label", a->table, to->kind, &a->conf->key.label);
    if (to->size != from->size) {
        fputs("  size: ", f);
        put_source(f, advise_column_name(a->table, to->size));
        fputs("\n", f);
    }
    if (to->chain != from->chain)
        fprintf(f, "  chain: %s\n", to->chain ? "true" : "false");
}

char *advise_lines(const struct advise *a)
{
    char *text = NULL;
    size_t n;
    FILE *f = open_memstream(&text, &n);
    if (f == NULL)
        return NULL;
    if (a->verdict == ADVISE_CHANGE)
        put_changes(f, a);
    bool failed = ferror(f) != 0;
    if (fclose(f) == 0 && !failed)
        return text;
    free(text);
    return NULL;
}
