#include "cli/ops/screen.h"

#include "io/os/clock.h"
#include "base/compiler.h"

#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

/* Another screen, no cursor, long lines are cut; and back. */
#define ENTER "\033[?1049h\033[?25l\033[?7l"
#define LEAVE "\033[?7h\033[?25h\033[?1049l"
#define HOME  "\033[H"
#define CUT   "\033[K" /* the rest of the line */
#define CLEAR "\033[J" /* the rest of the screen */

enum { CONTROL_C = 3 };

static volatile sig_atomic_t ended;

static void on_signal(int number)
{
    ended = 1;
}

void screen_open(struct screen *s)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
    struct sigaction action = {.sa_handler = on_signal};
    for (size_t i = 0; i < ARRAY_SIZE(signals); i++)
        sigaction(signals[i], &action, NULL);
    *s = (struct screen){.terminal = isatty(STDOUT_FILENO) == 1};
    s->keyboard = s->terminal && tcgetattr(STDIN_FILENO, &s->before) == 0;
    if (s->keyboard) {
        struct termios now = s->before;
        now.c_lflag &= ~(tcflag_t)(ICANON | ECHO | ISIG);
        now.c_cc[VMIN] = 0;
        now.c_cc[VTIME] = 0;
        tcsetattr(STDIN_FILENO, TCSANOW, &now);
    }
    if (s->terminal)
        fputs(ENTER, stdout);
}

void screen_close(struct screen *s)
{
    if (s->terminal) {
        fputs(LEAVE, stdout);
        fflush(stdout);
    }
    if (s->keyboard)
        tcsetattr(STDIN_FILENO, TCSANOW, &s->before);
}

void screen_begin(struct screen *s)
{
    struct winsize size = {0};
    s->rows_left = INT_MAX;
    if (!s->terminal)
        return;
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0)
        s->rows_left = size.ws_row - 1; /* the last one would scroll */
    fputs(HOME, stdout);
}

bool screen_line(struct screen *s)
{
    fputs(s->terminal ? CUT "\n" : "\n", stdout);
    return --s->rows_left > 0;
}

bool screen_end(struct screen *s)
{
    fputs(s->terminal ? CLEAR : "\n", stdout);
    return fflush(stdout) == 0;
}

/* A terminal that is gone reads as an end, too. */
static bool wants_end(void)
{
    char key;
    return read(STDIN_FILENO, &key, 1) != 1 || key == 'q' || key == 'Q' || key == CONTROL_C;
}

bool screen_wait(const struct screen *s, int64_t for_ms)
{
    mono_t until = clock_now() + for_ms * MONO_MS, left;
    struct pollfd keys = {.fd = s->keyboard ? STDIN_FILENO : -1, .events = POLLIN};
    while (ended == 0 && (left = until - clock_now()) > 0)
        if (poll(&keys, 1, (int)(left / MONO_MS) + 1) > 0 && wants_end())
            return false;
    return ended == 0;
}
