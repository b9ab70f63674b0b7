/* The names under which loggers and log services keep a line, its time and its source, in a JSON record or a table. */
#ifndef HARBINGER_LAB_TRACE_LOG_RECORD_H
#define HARBINGER_LAB_TRACE_LOG_RECORD_H

#include "lab/trace/log_time.h"

enum log_field { LOG_FIELD_OTHER, LOG_FIELD_LINE, LOG_FIELD_TIME, LOG_FIELD_SOURCE };

/* What a member or a column of this name holds. Case is ignored. */
enum log_field log_record_field(struct text name);

/* The string that holds the record's line, or NULL. *time is replaced if the record's tells as much. *context becomes the
 * details that Monolog and Sidekiq add to a message, or NULL. */
json_t *log_record_line(json_t *record, struct log_time *time, json_t **context);

/* The time in the record's own members. */
struct log_time log_record_time(json_t *record);

/* A hash of the hosts, pods, containers and streams that a record names, or that one of its members does; 0 for none.
 * The hashes of several members add up. */
uint64_t log_record_source(json_t *record);
uint64_t log_record_member_source(struct text name, json_t *value);

/* Adds members for a full time and for a source that is not 0. Takes and returns the record; NULL if memory is short. */
json_t *log_record_label(json_t *record, struct log_time time, uint64_t source);

#endif
