/* The form of the table of statistics. stats_table.c has the rows, and stats_write.c prints them. */
#ifndef HARBINGER_DAEMON_ADMIN_STATS_TABLE_H
#define HARBINGER_DAEMON_ADMIN_STATS_TABLE_H

#include "daemon/admin/stats.h"
#include "io/http/metrics.h"

/* Repeats a row for each element of an array, such as the levels. */
struct stat_axis {
    const char *label;
    /* The element's label value, and its member name in JSON. Without it, the elements are numbered from `first`. */
    const char *(*name)(const struct stats *s, size_t index);
    size_t n; /* elements, unless `count` is set */
    size_t (*count)(const struct stats *s);
    size_t first;
};

enum stat_kind { STAT_NONE, STAT_BOOL, STAT_COUNT, STAT_REAL, STAT_TEXT, STAT_FIGURE };

/* Where a value is in struct stats. */
struct stat_field {
    enum stat_kind kind;
    size_t offset, size;
};

struct stat_row {
    /* This row starts a section, which lasts until the next one. If `field` is a false bool, the section's
     * rows are left out, and its `path` (if it has one) is null. */
    bool section;

    /* The place in /status, or NULL. Dots separate members. With an axis, "*" stands for a member that is
     * named after the element, and "#" for the element of a JSON array. */
    const char *path;

    const char *metric; /* the row starts this family; NULL if it does not */
    enum metrics_type type;
    const char *help;
    const char *label;       /* of the family, if the following rows are its samples */
    const char *label_value; /* the row is a sample of the latest family */
    double divisor;          /* converts the field to the metric's unit; 0 if that is not needed */

    struct stat_field field;
    const struct stat_axis *axis;
    size_t stride; /* bytes between the fields of two elements */

    /* For values that are not a single field. */
    void (*samples)(const struct stats *s, struct metrics *m);
    json_t *(*json)(const struct stats *s);
    bool of_daemon; /* such a value does not depend on the queue */
};

extern const struct stat_row stats_table[];
extern const size_t stats_table_rows;

#endif
