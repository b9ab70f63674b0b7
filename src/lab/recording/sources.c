#include "lab/recording/sources.h"

#include "config/to_pipeline.h"

#include <stdio.h>

const char *source_name(const struct conf_source *source, char out[SOURCE_NAME_BYTES])
{
    struct key_source s = rules_source(source);
    snprintf(out, SOURCE_NAME_BYTES, "%s%s", key_source_word(s.kind), s.name != NULL ? s.name : "");
    return out;
}

int source_column(const struct job_table *t, const struct conf_source *source)
{
    char name[SOURCE_NAME_BYTES];
    if (source->kind == CONF_SOURCE_BODY)
        return JOB_TABLE_SIZE;
    return job_table_find(t, text_of(source_name(source, name)));
}

struct job_part sources_part(const struct job_table *t, const struct conf_sources *sources,
                             int recorded)
{
    struct job_part part = {.first_only = true};
    for (size_t i = 0; i < sources->n; i++) {
        int column = source_column(t, &sources->v[i]);
        part.columns[part.n++] = column != JOB_TABLE_NONE ? column : recorded;
        if (column == JOB_TABLE_NONE)
            break;
    }
    return part;
}
