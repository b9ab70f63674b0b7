#include "cli/ops/marker.h"

#include <stdio.h>
#include <string.h>

enum { MAX_ATTEMPTS = 20 };

/* Declares the marker `source`, and binds `destination` to it. Until it has that binding, another reader's question
 * deletes the marker, and so can the end of another queue's bypass. RabbitMQ refuses the declaration if the marker exists in
 * version 1, which serves as well. */
static bool declare_bound(struct rabbit *r, const char *source, const char *destination)
{
    amqp_exchange_declare_t declare = {.exchange = lib_string(source),
                                       .type = lib_string("fanout"),
                                       .durable = true,
                                       .auto_delete = source != destination};
    amqp_exchange_bind_t bind = {.source = declare.exchange,
                                 .destination = lib_string(destination)};
    for (unsigned attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
        bool exists = rabbit_call(r, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL, NULL) ||
                      r->refused_with == AMQP_PRECONDITION_FAILED;
        if (exists && rabbit_call(r, AMQP_EXCHANGE_BIND_METHOD, &bind, NULL, NULL))
            return true;
        if (r->refused_with != AMQP_NOT_FOUND)
            break;
    }
    return false;
}

static bool delete_exchange(struct rabbit *r, const char *name, bool if_unused)
{
    amqp_exchange_delete_t request = {.exchange = lib_string(name), .if_unused = if_unused};
    return rabbit_call(r, AMQP_EXCHANGE_DELETE_METHOD, &request, NULL, NULL);
}

/* The vhost's marker is tried first, so that a user who lacks the permissions for it leaves no bypass that only some
 * replicas would find. Removing a binding that does not exist changes nothing, and needs the same permissions as adding it. */
static bool set_named(struct rabbit *r, const char *name)
{
    amqp_exchange_unbind_t trial = {.source = lib_string(CONF_BYPASS_MARKER),
                                    .destination = lib_string(name),
                                    .routing_key = lib_string("trial")};
    return rabbit_call(r, AMQP_EXCHANGE_UNBIND_METHOD, &trial, NULL, NULL) &&
           (delete_exchange(r, CONF_BYPASS_MARKER, true) ||
            r->refused_with == AMQP_PRECONDITION_FAILED) &&
           declare_bound(r, name, name) && declare_bound(r, CONF_BYPASS_MARKER, name);
}

bool marker_set(struct rabbit *r, const char *queue)
{
    char name[CONF_MARKER_NAME_BYTES];
    conf_bypass_marker_name(queue, name);
    return set_named(r, name);
}

bool marker_remove(struct rabbit *r, const char *queue)
{
    char name[CONF_MARKER_NAME_BYTES];
    conf_bypass_marker_name(queue, name);
    return delete_exchange(r, name, false);
}

/* Without `part`, an exchange that exists with one is refused. */
static bool declare_plain(struct rabbit *r, const char *name, bool passive, const char *part)
{
    amqp_table_entry_t argument = {
        .key = lib_string(PAUSE_ARGUMENT),
        .value = {.kind = AMQP_FIELD_KIND_UTF8, .value.bytes = lib_string(part)}};
    amqp_exchange_declare_t declare = {.exchange = lib_string(name),
                                       .type = lib_string("fanout"),
                                       .passive = passive,
                                       .durable = true,
                                       .internal = true,
                                       .arguments = {part[0] != '\0', &argument}};
    return rabbit_call(r, AMQP_EXCHANGE_DECLARE_METHOD, &declare, NULL, NULL);
}

/* Only an exchange with a binding can be asked for by a delete. */
static bool find(struct rabbit *r, const char *name, bool is_bound, bool *is_set)
{
    if (is_bound && r->conf->amqp.topology == CONF_TOPOLOGY_DECLARE) {
        *is_set = !delete_exchange(r, name, true);
        if (r->refused_with != AMQP_ACCESS_REFUSED)
            return !*is_set || r->refused_with == AMQP_PRECONDITION_FAILED;
    }
    *is_set = declare_plain(r, name, true, "");
    return *is_set || r->refused_with == AMQP_NOT_FOUND;
}

bool marker_read(struct rabbit *r, const char *queue, bool *is_set)
{
    char name[CONF_MARKER_NAME_BYTES] = CONF_BYPASS_MARKER;
    if (queue != NULL)
        conf_bypass_marker_name(queue, name);
    return find(r, name, true, is_set);
}

/* ---- pauses ---- */

/* A reader that crosses a resume creates the part again, without a text. That would block its place, so it is deleted. */
bool marker_read_pauses(struct rabbit *r, struct pause_record *out)
{
    char name[CONF_MARKER_NAME_BYTES];
    *out = (struct pause_record){0};
    while (out->next != PAUSE_IS_READ) {
        bool is_found, ok;
        pause_record_subject(out, r->conf->intake.queue, name);
        if (out->next == PAUSE_READ_PART) {
            is_found = !declare_plain(r, name, false, "");
            ok = is_found ? r->refused_with == AMQP_PRECONDITION_FAILED
                          : delete_exchange(r, name, false);
        } else {
            ok = find(r, name, out->next == PAUSE_ASK_PLACE, &is_found);
        }
        if (!ok)
            return false;
        pause_record_take(out, is_found, r->why.msg);
    }
    return true;
}

bool marker_set_places(struct rabbit *r, unsigned n_places)
{
    char name[CONF_MARKER_NAME_BYTES];
    for (unsigned place = 0; place < n_places; place++) {
        conf_pause_marker_name(r->conf->intake.queue, place, PAUSE_NO_PART, name);
        if (!declare_bound(r, name, name) || !declare_bound(r, CONF_BYPASS_MARKER, name))
            return false;
    }
    return true;
}

/* This looks for a pause after each deletion, and a pause declares its places after its kind. So if the two cross, one of them
 * restores the place. */
bool marker_remove_places(struct rabbit *r, unsigned n_places)
{
    char place[CONF_MARKER_NAME_BYTES], kind[CONF_MARKER_NAME_BYTES], next[CONF_MARKER_NAME_BYTES];
    for (unsigned n = n_places; n > 0; n--) {
        bool has_kind, has_next;
        conf_pause_marker_name(r->conf->intake.queue, n - 1, PAUSE_NO_PART, place);
        conf_pause_marker_name(r->conf->intake.queue, n - 1, 0, kind);
        conf_pause_marker_name(r->conf->intake.queue, n, PAUSE_NO_PART, next);
        if (!delete_exchange(r, place, false) || !find(r, kind, false, &has_kind) ||
            !find(r, next, true, &has_next))
            return false;
        if (has_kind || has_next)
            return marker_set_places(r, n);
    }
    return true;
}

bool marker_set_pause(struct rabbit *r, unsigned place, const char *kind)
{
    char name[CONF_MARKER_NAME_BYTES], printed[KEY_PRINT_BYTES], part[CONF_MARKER_NAME_BYTES];
    struct key key = {.n = strlen(kind)};
    memcpy(key.raw, kind, key.n);
    size_t n = key_print(&key, printed);
    conf_pause_marker_name(r->conf->intake.queue, place, PAUSE_NO_PART, name);
    bool ok = set_named(r, name);
    for (size_t at = 0; ok && at <= n; at += PAUSE_PART_BYTES) {
        conf_pause_marker_name(r->conf->intake.queue, place, (int)(at / PAUSE_PART_BYTES), name);
        (void)snprintf(part, sizeof part, PAUSE_PART_PREFIX "%.*s", PAUSE_PART_BYTES, printed + at);
        ok = declare_plain(r, name, false, part);
    }
    return ok && marker_set_places(r, place + 1);
}

/* The first part goes last, because it keeps other commands from the place. */
bool marker_remove_pause(struct rabbit *r, unsigned place, bool and_place)
{
    char name[CONF_MARKER_NAME_BYTES];
    for (int part = 3 * PAUSE_KIND_BYTES / PAUSE_PART_BYTES;
         part >= (and_place ? PAUSE_NO_PART : 0); part--) {
        conf_pause_marker_name(r->conf->intake.queue, place, part, name);
        if (!delete_exchange(r, name, false))
            return false;
    }
    return true;
}
