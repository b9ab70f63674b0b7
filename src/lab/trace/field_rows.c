#include "lab/trace/field_rows.h"

#include "base/hash.h"
#include "lab/trace/names.h"

#include <inttypes.h>
#include <stdio.h>

static void add_cell(struct field_row *row, struct text cell)
{
    static const struct hash_seed seed = {1, 2}; /* a label is the same in every run */
    char label[20];
    if (cell.n > 0 && !names_valid(cell)) {
        snprintf(label, sizeof label, "~%016" PRIx64, hash_bytes(&seed, cell.p, cell.n));
        cell = text_of(label);
    }
    if (cell.n > 0)
        memcpy(row->text + row->n, cell.p, cell.n);
    row->n += cell.n;
    row->text[row->n++] = '\t';
}

void field_row_add(struct field_row *row, struct text name, struct text value)
{
    add_cell(row, name);
    add_cell(row, value);
}

int field_rows_store(struct buf *rows, struct text row, uint32_t *out)
{
    if (rows->n + row.n >= UINT32_MAX)
        return ERR_INVALID;
    *out = (uint32_t)rows->n + 1;
    char *p = buf_extend(rows, row.n + 1);
    if (p == NULL)
        return ERR_NOMEM;
    memcpy(p, row.p, row.n);
    p[row.n] = '\0';
    return 0;
}
