/*
 * Finds a stray worker in the management API's answers, and puts it into words. Pure.
 *
 * A stray is a connection with more consumers of the intake than of the work queue. A worker with a package has as many of each on
 * one connection, and Harbinger's own consumers do not count. The API lags by several seconds, so the result only explains the
 * obstacle `intake_workers`, and decides nothing.
 */
#ifndef HARBINGER_CHECK_STRAY_H
#define HARBINGER_CHECK_STRAY_H

#include <jansson.h>

/* The words share a replica's answer with the obstacle's fix, so they name one stray, and count the others. */
enum { STRAY_WORDS_BYTES = 288 };

struct stray {
    char id[256]; /* RabbitMQ's name for the connection; "" if there is no stray */
    char name[84], user[52],
        address[56]; /* fit for a sentence; `name` is the client's, and may be "" */
    size_t n_others;
};

/* Whether an element of a queue's consumer_details is not Harbinger's own. */
bool stray_is_worker(const json_t *consumer);

/* Takes the answers about the two queues, and finds the stray with the lowest id. Finds none if an answer is NULL. */
struct stray stray_find(const json_t *intake, const json_t *work);
/* Takes the answer about the connection `id`, which may be NULL. Only that answer has the name that the client has chosen. */
void stray_take_name(struct stray *s, const json_t *connection);

/* Writes a phrase such as "connection 'pod-7' of user 'shop' from 10.0.0.7:41234", or "" if there is no stray. Returns `out`. */
const char *stray_print(const struct stray *s, char out[STRAY_WORDS_BYTES]);

#endif
