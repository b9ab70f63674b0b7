/*
 * A terminal that is redrawn again and again, with plain ANSI sequences: an alternate screen without a cursor, and
 * keys that are read as they are pressed. Where standard output is no terminal, the same lines simply follow each other.
 */
#ifndef HARBINGER_CLI_OPS_SCREEN_H
#define HARBINGER_CLI_OPS_SCREEN_H

#include <stdint.h>
#include <termios.h>

struct screen {
    bool terminal, keyboard; /* standard output and input are one */
    struct termios before;
    int rows_left; /* in this picture; a large number where there is no end */
};

/* From here on the terminal is ours; signals that would end the program end screen_wait instead. */
void screen_open(struct screen *s);
/* As it was. */
void screen_close(struct screen *s);

void screen_begin(struct screen *s);
/* Ends a line; false when there is no room for another one. */
bool screen_line(struct screen *s);
/* False when it could not be written. */
bool screen_end(struct screen *s);

/* Waits for so long; false when somebody wants it to end: q, Ctrl-C, or a signal. */
bool screen_wait(const struct screen *s, int64_t for_ms);

#endif
