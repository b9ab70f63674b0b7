/*
 * Makes files look as if they were not installed, loaded before a program with LD_PRELOAD. scripts/lib/with-test-packages uses it.
 *
 * HARBINGER_HIDDEN names a folder that mirrors the root directory. An empty file in it hides the file or the whole folder of the same
 * path. The wrapped calls are those with which shells and Python look for programs, modules and data.
 */
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static char mirror[PATH_MAX];

static bool is_marked(const char *folder, const char *name)
{
    char marker[3 * PATH_MAX];
    snprintf(marker, sizeof marker, "%s%s/%s/", mirror, folder, name);
    /* With the final slash, ENOTDIR means that the path or one of its parents is a file in the mirror. */
    return syscall(SYS_faccessat, AT_FDCWD, marker, F_OK) != 0 && errno == ENOTDIR;
}

/* A symbolic link may belong to another package than its target, so both count. */
static bool has_marker(const char *path)
{
    char parent[PATH_MAX], real[PATH_MAX];
    if (realpath(path, real) == NULL)
        return false;
    if (is_marked(real, ""))
        return true;
    const char *slash = strrchr(path, '/');
    if (slash == NULL || strcmp(path, real) == 0)
        return false;
    snprintf(parent, sizeof parent, "%.*s/", (int)(slash - path), path);
    return realpath(parent, real) != NULL && is_marked(real, slash + 1);
}

/* Sets errno to ENOENT if the path is hidden. A path relative to another folder than the current one is never hidden. */
static bool is_hidden(int folder, const char *path)
{
    int before = errno;
    bool hidden = mirror[0] != '\0' && (folder == AT_FDCWD || path[0] == '/') && has_marker(path);
    errno = hidden ? ENOENT : before;
    return hidden;
}

/* The C library's own calls, as in execvp, bypass the functions below. So a hidden program also refuses to start. */
__attribute__((constructor)) static void start(void)
{
    const char *folder = getenv("HARBINGER_HIDDEN");
    const char *program =
        (const char *)getauxval(AT_EXECFN); /* NOLINT(performance-no-int-to-ptr) */
    snprintf(mirror, sizeof mirror, "%s", folder != NULL ? folder : "");
    if (is_hidden(AT_FDCWD, program) || is_hidden(AT_FDCWD, "/proc/self/exe")) {
        fprintf(stderr, "%s is hidden, because `scripts/deps test` does not install it\n", program);
        _exit(127);
    }
}

/* The build hides what is not marked. A label gives the symbol its name, because the C library's headers may rename a function. */
#define EXPORT(type, name, parameters) \
    __attribute__((visibility("default"))) type hiding_##name parameters __asm__(#name)
#define NEXT(name) ((typeof(&hiding_##name))dlsym(RTLD_NEXT, #name))

#define WRAP(type, name, parameters, arguments, folder, failure)           \
    EXPORT(type, name, parameters);                                        \
    type hiding_##name parameters                                          \
    {                                                                      \
        return is_hidden(folder, path) ? (failure) : NEXT(name) arguments; \
    }

#define WRAP_OPEN(name)                                                                            \
    EXPORT(int, name, (const char *path, int flags, ...));                                         \
    int hiding_##name(const char *path, int flags, ...)                                            \
    {                                                                                              \
        va_list rest;                                                                              \
        va_start(rest, flags);                                                                     \
        mode_t mode =                                                                              \
            (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0; \
        va_end(rest);                                                                              \
        return is_hidden(AT_FDCWD, path) ? -1 : NEXT(name)(path, flags, mode);                     \
    }

/* clang-format off */
WRAP_OPEN(open)
WRAP_OPEN(open64)
WRAP(FILE *, fopen, (const char *path, const char *mode), (path, mode), AT_FDCWD, NULL)
WRAP(FILE *, fopen64, (const char *path, const char *mode), (path, mode), AT_FDCWD, NULL)
WRAP(DIR *, opendir, (const char *path), (path), AT_FDCWD, NULL)
WRAP(int, stat, (const char *path, struct stat *out), (path, out), AT_FDCWD, -1)
WRAP(int, stat64, (const char *path, struct stat64 *out), (path, out), AT_FDCWD, -1)
WRAP(int, lstat, (const char *path, struct stat *out), (path, out), AT_FDCWD, -1)
WRAP(int, lstat64, (const char *path, struct stat64 *out), (path, out), AT_FDCWD, -1)
WRAP(int, access, (const char *path, int mode), (path, mode), AT_FDCWD, -1)
WRAP(int, eaccess, (const char *path, int mode), (path, mode), AT_FDCWD, -1)
WRAP(int, faccessat, (int folder, const char *path, int mode, int flags), (folder, path, mode, flags), folder, -1)
WRAP(int, posix_spawn, (pid_t *pid, const char *path, const posix_spawn_file_actions_t *actions, const posix_spawnattr_t *attributes,
     char *const argv[], char *const envp[]), (pid, path, actions, attributes, argv, envp), AT_FDCWD, ENOENT)
/* clang-format on */

/* Python calls these two after vfork, where dlsym is not safe. */
EXPORT(int, execve, (const char *path, char *const argv[], char *const envp[]));
int hiding_execve(const char *path, char *const argv[], char *const envp[])
{
    return is_hidden(AT_FDCWD, path) ? -1 : (int)syscall(SYS_execve, path, argv, envp);
}

EXPORT(int, execv, (const char *path, char *const argv[]));
int hiding_execv(const char *path, char *const argv[])
{
    return hiding_execve(path, argv, environ);
}
