#include "lab/trace/export_json.h"

#include "base/err.h"
#include "lab/trace/value.h"

const char *export_json_lists(struct text name, int bracket)
{
    static const struct {
        const char *names;
        char bracket;
        const char *lists;
    } steps[] = {
        {"data", '{', "result"}, /* Loki */
        {"result,streams", '[', "values,entries"},
        {"responses", '[', "hits"}, /* Elasticsearch */
        {"hits", '{', "hits"},
        {"tables", '[', "rows"},            /* Azure Monitor */
        {"resourceLogs", '[', "scopeLogs"}, /* OpenTelemetry */
        {"scopeLogs", '[', "logRecords"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++)
        if (steps[i].bracket == bracket && value_is_one_of(name, steps[i].names))
            return steps[i].lists;
    return NULL;
}

bool export_json_is_detail(struct text name)
{
    return value_is_one_of(name,
                           "columns,fields,resource,scope,searchedLogStreams,aggregations,meta");
}

/* Takes both, and returns the object. NULL if memory is short, or was when either was made. */
static json_t *with_member(json_t *object, const char *name, json_t *value)
{
    if (json_object_set_new_nocheck(object, name != NULL ? name : "", value) == 0)
        return object;
    json_decref(object);
    return NULL;
}

/* NOLINTBEGIN(misc-no-recursion): at most JSON_ROWS_DEPTH deep */

static json_t *with_pairs(json_t *object, json_t *pairs, const char *key);

/* OpenTelemetry wraps each value in its type, as in {"stringValue": "a"}. */
static json_t *plain_value(json_t *value)
{
    json_t *map = json_object_get(value, "kvlistValue");
    if (map != NULL)
        return with_pairs(json_object(), json_object_get(map, "values"), "key");
    if (json_object_size(value) == 1)
        value = json_object_iter_value(json_object_iter(value));
    return value != NULL ? json_incref(value) : json_null();
}

/* As with_member, for each of [{KEY: "name", "value": 1}, ...]. */
static json_t *with_pairs(json_t *object, json_t *pairs, const char *key)
{
    for (size_t i = 0; i < json_array_size(pairs); i++) {
        json_t *pair = json_array_get(pairs, i);
        object = with_member(object, json_string_value(json_object_get(pair, key)),
                             plain_value(json_object_get(pair, "value")));
    }
    return object;
}

/* NOLINTEND(misc-no-recursion) */

int export_json_detail(struct export_json *x, struct text name, json_t *value, uint64_t *source)
{
    if (value_is_one_of(name, "columns,fields")) {
        json_decref(x->columns);
        x->columns = json_incref(value);
    }
    json_t *labels = with_pairs(json_object(), json_object_get(value, "attributes"), "key");
    if (labels == NULL)
        return ERR_NOMEM;
    /* Loki's streams always have a source, so that those which differ only in their level count as one worker's. */
    *source +=
        log_record_source(labels) + log_record_member_source(name, value) + text_is(name, "stream");
    json_decref(labels);
    return 0;
}

static json_t *from_cells(json_t *columns, json_t *cells)
{
    json_t *record = json_object();
    for (size_t i = 0; i < json_array_size(cells); i++) {
        json_t *column = json_array_get(columns, i);
        json_t *name = json_is_object(column) ? json_object_get(column, "name") : column;
        record =
            with_member(record, json_string_value(name), json_incref(json_array_get(cells, i)));
    }
    return record;
}

/* A row of a table, a result of CloudWatch Logs Insights, or Loki's [time, line]. */
static json_t *from_array(struct export_json *x, json_t *entry, struct log_time *time)
{
    json_t *first = json_array_get(entry, 0), *second = json_array_get(entry, 1);
    if (json_array_size(x->columns) == json_array_size(entry)) {
        json_t *record = from_cells(x->columns, entry);
        *time = log_time_of_json(json_object_get(record, "TimeGenerated"));
        return record;
    }
    if (json_object_get(first, "field") != NULL) {
        json_t *record = with_pairs(json_object(), entry, "field");
        *time = log_time_of_json(json_object_get(record, "@timestamp"));
        return record;
    }
    *time = log_time_of_json(first);
    bool is_loki = time->kind == LOG_TIME_FULL && json_is_string(second) &&
                   (json_array_size(entry) == 2 || json_is_object(json_array_get(entry, 2)));
    /* A job's history may have such pairs too, but not with a Unix time in a string. */
    x->n_reshaped +=
        is_loki && json_is_string(first) && strchr(json_string_value(first), ':') == NULL;
    return with_member(json_object(), is_loki ? "line" : "values",
                       json_incref(is_loki ? second : entry));
}

/* OpenTelemetry and Datadog keep a record's own fields in `attributes`. Any other object stays as it is. */
static json_t *from_object(struct export_json *x, json_t *entry, struct log_time *time)
{
    json_t *attributes = json_object_get(entry, "attributes");
    *time = log_time_of_json(json_object_get(entry, "timeUnixNano"));
    if (time->kind == LOG_TIME_NONE)
        *time = log_time_of_json(json_object_get(entry, "observedTimeUnixNano"));
    if (time->kind != LOG_TIME_NONE) {
        x->n_reshaped++;
        return with_member(with_pairs(json_object(), attributes, "key"), "body",
                           plain_value(json_object_get(entry, "body")));
    }
    if (!json_is_object(attributes) ||
        !text_is(text_of(json_string_value(json_object_get(entry, "type"))), "log"))
        return json_incref(entry);
    x->n_reshaped++;
    *time = log_record_time(attributes);
    json_t *own = json_object_get(attributes, "attributes");
    return json_is_object(own) && json_object_update_missing(attributes, own) < 0
               ? NULL
               : json_incref(attributes);
}

json_t *export_json_record(struct export_json *x, json_t *entry, uint64_t source)
{
    struct log_time time = {0};
    json_t *record = json_is_array(entry) ? from_array(x, entry, &time)
                     : json_is_object(entry)
                         ? from_object(x, entry, &time)
                         : with_member(json_object(), "line", json_incref(entry));
    return log_record_label(record, time, source);
}

void export_json_fini(struct export_json *x)
{
    json_decref(x->columns);
}
