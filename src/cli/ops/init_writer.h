/* Writes the texts of `harbinger init`. Anyone who can declare a queue chooses its name, so every
 * name is quoted and escaped, in comments too. */
#ifndef HARBINGER_CLI_OPS_INIT_WRITER_H
#define HARBINGER_CLI_OPS_INIT_WRITER_H

#include "base/buf.h"

/* Remembers the first failure, so that the text can be written without a check after each line. */
struct init_writer {
    struct buf *out;
    int result;
};

/* Records the result of another call, and returns whether all has gone well so far. */
bool init_writer_check(struct init_writer *w, int result);

/* For pieces below 1 KiB. Long values go through init_put_quoted. */
void init_put(struct init_writer *w, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* With `ascii`, other bytes are escaped. That is only for comments, because YAML reads \xNN as a
 * character. */
void init_put_escaped(struct init_writer *w, const char *text, size_t n, bool ascii);
void init_put_quoted(struct init_writer *w, const char *text, bool ascii);

/* Quotes the name of a queue or vhost. YAML, Python and JavaScript read the result alike. */
void init_put_name(struct init_writer *w, const char *name);

void init_put_shell_word(struct init_writer *w, const char *word);

#endif
