/* The files of the web page. The build generates their table from the folder web/. */
#ifndef HARBINGER_DAEMON_ADMIN_WEB_H
#define HARBINGER_DAEMON_ADMIN_WEB_H

#include "io/http/http.h"

extern const struct http_file web_files[];
extern const size_t web_n_files;

#endif
