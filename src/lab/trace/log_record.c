#include "lab/trace/log_record.h"

#include "base/hash.h"
#include "lab/trace/value.h"

#include <inttypes.h>

#define SOURCE_MEMBER "log_source"

/* Of several lines or times in a record, the first in the list counts. */
static const char line_names[] =
    "log,MESSAGE,textPayload,line,message,@message,Message,msg,event,text,"
    "body,Body,content,short_message,_raw,_msg,LogMessage,LogEntry,Log_s,"
    "Log,ResultDescription,SyslogMessage";
static const char time_names[] = "asctime,timestamp,@timestamp,time,ts,datetime,date,created,"
                                 "__REALTIME_TIMESTAMP,_time,TimeGenerated," LOG_TIME_COLUMN;
/* Labels such as the level are left out, because they can differ between a job's start and its end. */
static const char source_names[] =
    "logStreamName,@logStream,logStream,host,hostname,host.name,Computer,"
    "pod,pod_name,PodName,k8s.pod.name,k8s_pod_name,container,"
    "container_name,container_id,container.id,ContainerId,instance,"
    "instance_id,service.instance.id," SOURCE_MEMBER;
/* A collector may have parsed a JSON line, and put its members one level down. */
static const char inner_names[] =
    "jsonPayload,_source,fields,@message,attributes,content,result,body,LogMessage";
static const char label_names[] = "resource,labels,stream,kubernetes,_source,result";

enum log_field log_record_field(struct text name)
{
    if (value_is_one_of(name, line_names))
        return LOG_FIELD_LINE;
    if (value_is_one_of(name, time_names))
        return LOG_FIELD_TIME;
    return value_is_one_of(name, source_names) ? LOG_FIELD_SOURCE : LOG_FIELD_OTHER;
}

/* The first of the members in the list that has this type; with JSON_NULL, of any type. */
static json_t *member_of(json_t *object, const char *names, json_type type)
{
    for (struct text list = text_of(names), name; (name = text_cut(&list, ',')).n > 0;) {
        json_t *value = json_object_getn(object, name.p, name.n);
        if (json_array_size(value) == 1) /* as in Elasticsearch's `fields` */
            value = json_array_get(value, 0);
        if (value != NULL && (type == JSON_NULL || json_typeof(value) == type))
            return value;
    }
    return NULL;
}

struct log_time log_record_time(json_t *record)
{
    return log_time_of_json(member_of(record, time_names, JSON_NULL));
}

json_t *log_record_line(json_t *record, struct log_time *time, json_t **context)
{
    for (; record != NULL; record = member_of(record, inner_names, JSON_OBJECT)) {
        struct log_time own = log_record_time(record);
        *time = own.kind >= time->kind ? own : *time;
        *context = member_of(record, "context,ctx", JSON_OBJECT);
        json_t *string = member_of(record, line_names, JSON_STRING);
        if (string != NULL)
            return string;
    }
    return NULL;
}

/* NOLINTBEGIN(misc-no-recursion): jansson limits the depth */

uint64_t log_record_member_source(struct text name, json_t *value)
{
    if (json_is_object(value) && value_is_one_of(name, label_names))
        return log_record_source(value);
    struct text t = text_of(json_string_value(
        json_is_object(value) ? member_of(value, "name,id", JSON_STRING) : value));
    return t.n > 0 && value_is_one_of(name, source_names)
               ? hash_bytes(&(struct hash_seed){0}, t.p, t.n)
               : 0;
}

uint64_t log_record_source(json_t *record)
{
    uint64_t sum = 0;
    for (void *i = json_object_iter(record); i != NULL; i = json_object_iter_next(record, i))
        sum +=
            log_record_member_source(text_of(json_object_iter_key(i)), json_object_iter_value(i));
    return sum;
}

/* NOLINTEND(misc-no-recursion) */

json_t *log_record_label(json_t *record, struct log_time time, uint64_t source)
{
    char date[LOG_TIME_BYTES];
    int code = 0;
    if (time.kind == LOG_TIME_FULL)
        code = json_object_set_new(record, LOG_TIME_COLUMN,
                                   json_string(log_time_format(time.us, date)));
    if (code == 0 && source != 0)
        code = json_object_set_new(record, SOURCE_MEMBER, json_sprintf("%" PRIx64, source));
    if (code == 0)
        return record;
    json_decref(record);
    return NULL;
}
