#include "io/os/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* The parent has threads, so only async-signal-safe functions may be called here. */
[[noreturn]] static void execute(const char *program, char *const *arguments,
                                 char *const *environment, int fd)
{
    static const char failed[] = ": cannot be executed\n";
    sigset_t none;
    for (int number = 1; number < NSIG; number++)
        (void)signal(number, SIG_DFL);
    sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    if (dup2(fd, SPAWN_FD) >= 0 && fcntl(SPAWN_FD, F_SETFD, 0) == 0) {
        closefrom(SPAWN_FD + 1);
        execve(program, arguments, environment);
    }
    bool said = write(STDERR_FILENO, program, strlen(program)) > 0 &&
                write(STDERR_FILENO, failed, sizeof failed - 1) > 0;
    _exit(said ? 127 : 126);
}

/* Signals are blocked, or the children would pass theirs to this process's event loop. */
int spawn_detached(const char *program, char *const *arguments, char *const *environment, int fd,
                   struct err *e)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t child = fork();
    if (child == 0) {
        if (fork() == 0)
            execute(program, arguments, environment, fd);
        _exit(0);
    }
    int why = errno;
    if (child > 0)
        (void)waitpid(child, NULL, 0);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return child > 0 ? 0 : err_set(e, ERR_SYSTEM, "cannot start %s: %s", program, strerror(why));
}
