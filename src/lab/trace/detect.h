/* Tells the syntax of a log from a sample of its first lines. */
#ifndef HARBINGER_LAB_TRACE_DETECT_H
#define HARBINGER_LAB_TRACE_DETECT_H

#include "lab/trace/convert.h"

/* Never CONVERT_ANY. What shows no other syntax is a table. */
enum convert_syntax detect_syntax(struct text sample);

/* Whether the text is a JSON object, a line of key=value pairs, or a line of Celery's log. */
bool detect_is_record(struct text line);

/* Whether two lines look like the header of a table and its first row. */
bool detect_is_table(struct text header, struct text row);

/* Takes the next line that is not blank off the front of a sample, without its end. False if there is none. */
bool detect_next_line(struct text *sample, struct text *out);

#endif
