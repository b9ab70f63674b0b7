/*
 * The layouts in which log services export many lines as one JSON document. A *batch* is an object with a list of entries
 * or of further batches: a page, a stream, a table. Its other members are *details*, which may name the source or the
 * columns of the entries after them. json_rows.h walks the document, and this module knows what the parts mean.
 *
 * These services are known, and keep their lines here:
 *
 *   Loki                        data.result[].values[]
 *   CloudWatch Logs             events[].message, or logEvents[].message from a subscription
 *   CloudWatch Logs Insights    the field @message in results[]
 *   Elasticsearch               hits.hits[]._source.message
 *   Datadog                     data[].attributes.message, or a job's fields in the attributes beside it
 *   Google Cloud Logging        textPayload or jsonPayload.message, in an array or in entries[]
 *   Azure Monitor               tables[].rows[], in a column such as LogMessage
 *   OpenTelemetry (OTLP JSON)   resourceLogs[].scopeLogs[].logRecords[].body, or a job's fields in attributes
 *   Splunk                      result._raw
 *
 * In JSON of any other layout, every string is searched for a worker's lines. An export may hold a worker's lines, or a
 * JSON or logfmt record for each job. It may be pretty-printed or on one line of any length, its pages may be
 * concatenated, and every line of a multi-line message is read. A message about a bad row numbers the entries, and not
 * the lines of the file.
 */
#ifndef HARBINGER_LAB_TRACE_EXPORT_JSON_H
#define HARBINGER_LAB_TRACE_EXPORT_JSON_H

#include "base/compiler.h"
#include "lab/trace/log_record.h"

/* The members that make a batch of an outermost object. */
#define EXPORT_JSON_LISTS                                                                     \
    "data,result,streams,values,events,logEvents,results,responses,hits,logs,entries,tables," \
    "rows,records,resourceLogs,scopeLogs,logRecords,lines,messages"

/* Zero it first. */
struct export_json {
    json_t *columns; /* of the latest table */
    uint64_t n_batches;
    uint64_t n_reshaped; /* entries in a layout that only a log service writes */
};

/* The members that make a batch of an object in the member `name`, whose value opens with `bracket`. NULL if none do. */
const char *export_json_lists(struct text name, int bracket);

/* Whether a member of a batch is a detail, even if it holds a list of objects. */
bool export_json_is_detail(struct text name);

/* Notes what a detail says, and adds to the batch's *source. Borrows the value. 0, or ERR_NOMEM. */
int export_json_detail(struct export_json *x, struct text name, json_t *value,
                       uint64_t *source) MUST_CHECK;

/* Turns an entry, which it borrows, into an object that log_record.h understands. The caller frees the result, which is
 * NULL if memory is short. */
json_t *export_json_record(struct export_json *x, json_t *entry, uint64_t source);

void export_json_fini(struct export_json *x);

#endif
