/* Threads that work beside the event loop. */
#ifndef HARBINGER_IO_OS_THREAD_H
#define HARBINGER_IO_OS_THREAD_H

#include <pthread.h>
#include <signal.h>

/* Starts a thread with all signals blocked, because they are for the loop's thread. Returns 0 or an errno value. */
static inline int thread_start(pthread_t *thread, void *(*run)(void *ctx), void *ctx)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int code = pthread_create(thread, NULL, run, ctx);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return code;
}

#endif
