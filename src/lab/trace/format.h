/*
 * The format of a trace file, for its reader and its writer.
 *
 * A trace (.hbt, or gzipped .hbt.gz) is a binary stream of about seven bytes per job. It marks its own end, so a reader can
 * refuse a truncated file.
 *
 *   "HBTRACE" version          0x02 with tenants, otherwise 0x01; with fields, 0x03 comes before that byte
 *   record...
 *   0x00 varint(jobs) crc32    gzip's CRC-32 of all earlier bytes, little-endian; nothing follows
 *
 * Each record is one job:
 *
 *   tag                        one byte: 0x01 plus the flags below
 *   varint(arrival)            microseconds since the previous job
 *   varint(duration)           microseconds
 *   key                        varint(index); if new (0x02), a length byte and 1 to 128 bytes
 *   producer                   with 0x04; like the key, 0x08 if new
 *   varint(size)               with 0x10
 *   tenant                     with 0x20, in a trace with tenants; like the key, 0x40 if new
 *   fields                     with 0x80, in version 3: varint(length), then NAME tab VALUE tab for each column
 *
 * Varints are unsigned LEB128 of at most ten bytes. Keys, producers and tenants are each numbered from 0 in order of
 * appearance. Any other tag is an error, so an extension needs a new version.
 *
 * Release 0.1.0 introduced version 1, release 0.3.0 version 2 (tenants), and release 0.4.0 version 3 (fields). A reader
 * refuses a version that it does not know.
 */
#ifndef HARBINGER_LAB_TRACE_FORMAT_H
#define HARBINGER_LAB_TRACE_FORMAT_H

#include "lab/trace/field_rows.h"

#define TRACE_MAGIC "HBTRACE\x01"

enum {
    TRACE_MAGIC_BYTES = 8, /* the last one is the version */
    TRACE_VERSION_PLAIN = 1,
    TRACE_VERSION_TENANTS = 2,
    TRACE_VERSION_FIELDS =
        3, /* a byte follows: the version that the trace would have without fields */

    TRACE_END = 0x00, /* the count of jobs, CRC-32 of everything before the CRC itself */
    TRACE_JOB = 0x01, /* with these bits: */
    TRACE_NEW_KEY = 0x02,
    TRACE_HAS_PRODUCER = 0x04,
    TRACE_NEW_PRODUCER = 0x08,
    TRACE_HAS_SIZE = 0x10,
    TRACE_HAS_TENANT = 0x20, /* not in TRACE_VERSION_PLAIN */
    TRACE_NEW_TENANT = 0x40,
    TRACE_HAS_FIELDS = 0x80, /* only in TRACE_VERSION_FIELDS */

    TRACE_VARINT_BYTES = 10,
    /* tag, two times, three texts, a size, a row of fields with its length */
    TRACE_RECORD_BYTES = 1 + 4 * TRACE_VARINT_BYTES + 3 * (1 + 128) + FIELD_ROW_BYTES,
};

#endif
