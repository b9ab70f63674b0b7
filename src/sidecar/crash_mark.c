#include "sidecar/crash_mark.h"

#include "base/buf.h"
#include "base/err.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

int crash_mark_init(struct crash_mark *m, const char *snapshot_path)
{
    struct buf path = {0};
    if (snapshot_path[0] == '\0')
        return 0;
    if (buf_printf(&path, "%s.starting", snapshot_path) < 0) {
        buf_fini(&path);
        return ERR_NOMEM;
    }
    m->path = path.p;
    m->was_found = m->is_set = access(m->path, F_OK) == 0;
    return 0;
}

void crash_mark_fini(struct crash_mark *m)
{
    free(m->path);
}

void crash_mark_set(struct crash_mark *m, bool is_set)
{
    if (m->path == NULL || is_set == m->is_set)
        return;
    m->is_set = is_set;
    if (!is_set) {
        (void)unlink(m->path);
        return;
    }
    int fd = open(m->path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd >= 0)
        close(fd);
}
