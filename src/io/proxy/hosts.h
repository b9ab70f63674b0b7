/*
 * Which of RabbitMQ's hosts a client is connected to. They are tried in their order, but one that has failed is passed
 * over by the clients that come next, for half a minute: it did not answer, or not with AMQP.
 */
#ifndef HARBINGER_IO_PROXY_HOSTS_H
#define HARBINGER_IO_PROXY_HOSTS_H

#include "io/proxy/conn.h"

#include <stddef.h>

/* Connects a client, which has said a word of AMQP: who only looks costs RabbitMQ nothing. When no host answers, its
 * session ends. */
void hosts_connect(struct proxy_conn *c);
/* It needs none any more. What it has found out by then counts. */
void hosts_give_up(struct proxy_conn *c);

/* That side has ended the connection, or the client's time is over. When it was the host that let the client wait, the
 * session ends for that reason. */
void hosts_judge(struct proxy_conn *c, enum side ended);

/* Connects and disconnects every few seconds, and keeps the outcome in s->unreachable. Clients cannot serve as the
 * test, because a load balancer sends none to a proxy that is not ready. */
void hosts_check(struct proxy_server *s);

/* That host has failed. */
void hosts_pass_over(struct proxy_server *s, size_t host);

#endif
