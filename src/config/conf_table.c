#include "config/conf_table.h"

#include <stdio.h>
#include <string.h>

static const char *const mode_names[] = {"static", "shadow", "predictive", NULL};
static const char *const backend_names[] = {"rabbitmq", "harbinger", NULL};
static const char *const policy_names[] = {"paper", "sept", NULL};
static const char *const order_names[] = {"auto", "levels", "fifo", NULL};
static const char *const pause_names[] = {"auto", "always", "never", NULL};
static const char *const dead_names[] = {"drop_oldest", "refuse_submits", NULL};
static const char *const topology_names[] = {"declare", "check", "off", NULL};
static const char *const work_type_names[] = {"classic", "quorum", NULL};
static const char *const routing_key_names[] = {"both", "original", "queue", NULL};
static const char *const respect_names[] = {"never", "nonzero", "always", "auto", NULL};
static const char *const summary_names[] = {"median", "p75", "mean", NULL};
static const char *const log_names[] = {"error", "warning", "info", "debug", NULL};
static const char *const format_names[] = {"text", "json", NULL};

#define BIT CONF_SOURCE_BIT
#define ANY_PART                                                                      \
    (BIT(CONF_SOURCE_HEADER) | BIT(CONF_SOURCE_JSON) | BIT(CONF_SOURCE_ROUTING_KEY) | \
     BIT(CONF_SOURCE_EXCHANGE))
#define PRODUCERS (ANY_PART | BIT(CONF_SOURCE_USER_ID) | BIT(CONF_SOURCE_APP_ID))
#define LABELS    (PRODUCERS | BIT(CONF_SOURCE_TYPE) | BIT(CONF_SOURCE_AUTO))
#define SIZES     (ANY_PART | BIT(CONF_SOURCE_NONE) | BIT(CONF_SOURCE_BODY))

/* clang-format off */
#define ROW(k, t, member, def) .key = (k), .type = CONF_T_##t, .offset = offsetof(struct conf, member), .preset = (def)
#define RANGE(lo, hi)          .min = (lo), .max = (hi)
#define R                      .reloadable = true
#define SCOPE(s)               .scope = CONF_SCOPE_##s
#define MINIMAL                .minimal = true
#define HELP(text)             .help = (text)

static const struct conf_option rows[] = {
    {ROW("instance", TEXT, instance, ""), .syntax = CONF_S_INSTANCE, .example = "sidecar-1",
     HELP("Name of this replica in message ids, connection names and the log; \"\" = the host name.")},
    {ROW("backend", ENUM, backend, "rabbitmq"), .names = backend_names, SCOPE(QUEUE),
     HELP("Who orders the messages: rabbitmq = a priority queue, the level becomes the priority; harbinger = the "
          "broker inside, which holds the intake's deliveries until a worker has handled them.")},
    {ROW("mode", ENUM, mode, "predictive"), .names = mode_names, R, SCOPE(QUEUE),
     HELP("How a message gets its level: static = from the table below, shadow = the same for all while predictions "
          "are only recorded, predictive = from the prediction.")},
    {ROW("policy", ENUM, policy, "sept"), .names = policy_names, SCOPE(QUEUE),
     HELP("What decides about levels and order: sept = the shortest expected work first, as far as a budget allows for each "
          "message that is overtaken (docs/sept.md); paper = quantiles of the durations, aging, weights, and levels by hand "
          "with the harbinger backend.")},
    {ROW("levels", UNSIGNED, levels, "3"), RANGE("1", "10"), SCOPE(QUEUE),
     HELP("Number of cost levels. Each one costs RabbitMQ throughput; 1 = no priorities.")},
    {ROW("default_level", LEVEL, default_level, "auto"), RANGE("0", "9"), SCOPE(QUEUE),
     HELP("Level (0 = shortest work) of messages without a prediction; auto = the middle one.")},

    {ROW("amqp.uri", TEXTS, amqp.uri, "amqp://guest:guest@127.0.0.1:5672/%2f"), .syntax = CONF_S_URI, MINIMAL,
     HELP("Where RabbitMQ is, or a list that is tried in order; RabbitMQ's query parameters are understood.")},
    {ROW("amqp.password_file", TEXT, amqp.password_file, ""), .example = "/etc/harbinger/password",
     HELP("File whose first line replaces the URI's password, read at every connect; \"\" = none.")},
    {ROW("amqp.ca_file", TEXT, amqp.ca_file, ""), .example = "/etc/harbinger/ca.pem",
     HELP("With amqps: PEM file with the authorities that may have signed RabbitMQ's certificate; \"\" = the system's. SIGHUP "
          "reads it again, and those below.")},
    {ROW("amqp.server_name", TEXT, amqp.server_name, ""), .example = "rabbit.example",
     HELP("With amqps: the name that must be in RabbitMQ's certificate; \"\" = the host of the URI.")},
    {ROW("amqp.certificate", TEXT, amqp.certificate, ""), .example = "/etc/harbinger/client.pem",
     HELP("With amqps: PEM file with our own certificate and its chain, for a RabbitMQ that asks for one; \"\" = none.")},
    {ROW("amqp.key", TEXT, amqp.key, ""), .example = "/etc/harbinger/client.key",
     HELP("PEM file with its private key; \"\" = in the same file.")},
    {ROW("amqp.verify", BOOL, amqp.verify, "true"),
     HELP("With amqps: false takes whoever answers for RabbitMQ, which hides what is sent from onlookers only.")},
    {ROW("amqp.heartbeat", DURATION, amqp.heartbeat, "20s"), RANGE("0", "1h"),
     HELP("Heartbeat interval in whole seconds; a link is dead after two silent ones; 0 = what RabbitMQ proposes.")},
    {ROW("amqp.frame_max", SIZE, amqp.frame_max, "128KiB"), RANGE("4KiB", "16MiB"),
     HELP("Largest frame to ask for; RabbitMQ's own limit counts too, and from RabbitMQ 4.1 on at least 8KiB are used. "
          "A message whose headers do not fit in one is parked, or stays unacked while a larger one would save them.")},
    {ROW("amqp.connect_timeout", DURATION, amqp.connect_timeout, "10s"), RANGE("100ms", "5min"),
     HELP("Limit for connecting and opening a link.")},
    {ROW("amqp.confirm_timeout", DURATION, amqp.confirm_timeout, "30s"), RANGE("1s", "1h"),
     HELP("A publish that RabbitMQ has not confirmed for this long, nor anything else meanwhile, counts as a lost "
          "link.")},
    {ROW("amqp.reconnect_min", DURATION, amqp.reconnect_min, "500ms"), RANGE("1ms", "1h"),
     HELP("First pause before connecting again; it doubles, with jitter.")},
    {ROW("amqp.reconnect_max", DURATION, amqp.reconnect_max, "30s"), RANGE("1ms", "1h"),
     HELP("Longest pause before connecting again; after a refused login it is about 30 s, whatever this says.")},
    {ROW("amqp.topology", ENUM, amqp.topology, "declare"), .names = topology_names,
     HELP("Create the queues and exchanges that are missing, only check them, or do neither.")},

    {ROW("intake.queue", TEXT, intake.queue, "harbinger.intake"), .syntax = CONF_S_NAME, MINIMAL, SCOPE(DAEMON),
     HELP("Queue that producers publish to. To serve several queues, list them under queues instead.")},
    {ROW("intake.create", BOOL, intake.create, "true"), MINIMAL, SCOPE(DAEMON),
     HELP("Whether Harbinger creates a missing intake. With false it waits until the application has declared the queue, "
          "so that the application's own arguments apply.")},
    {ROW("intake.channels", UNSIGNED, intake.channels, "0"), RANGE("0", "32"),
     HELP("Channels that consume: what is held long and acked in any order costs RabbitMQ less on several. 0 = 8 with "
          "the harbinger backend, else 1. Unless the intake is known to be a classic queue, one channel holds the windows "
          "of all.")},
    {ROW("intake.window", UNSIGNED, intake.window, "0"), RANGE("0", "65535"),
     HELP("Waiting jobs that Harbinger holds on each channel; at most 200000 on all of them. With 0, the rabbitmq backend "
          "holds 2000. The harbinger backend holds 500, and up to 4000 when a classic queue has a deep backlog.")},
    {ROW("intake.window_bytes", SIZE, intake.window_bytes, "32MiB"), RANGE("4KiB", "4GiB"),
     HELP("Bytes of waiting jobs that Harbinger holds. A job of any size is taken while half is free. As many bytes again "
          "may be held of jobs that can neither run nor be parked.")},
    {ROW("intake.worker_bytes", SIZE, intake.worker_bytes, "1GiB"), RANGE("0", "1024GiB"),
     HELP("The harbinger backend keeps a job in memory while a worker has it. Up to these bytes, such jobs do not count "
          "against the window.")},
    {ROW("intake.per_worker", UNSIGNED, intake.per_worker, "1000"), RANGE("1", "65535"), R,
     HELP("The harbinger backend holds at most so many for each message that its workers can have at a time, so that "
          "several sidecars share one intake; in whole channels.")},
    {ROW("intake.idle_after", DURATION, intake.idle_after, "5s"), RANGE("0", "365d"), R,
     HELP("Without a worker for so long, the harbinger backend gives what waits back and takes nothing until one comes; "
          "0 = it holds its whole window, with and without workers.")},
    {ROW("intake.delivery_timeout", DURATION, intake.delivery_timeout, "30min"), RANGE("0", "365d"),
     HELP("RabbitMQ's consumer_timeout. The harbinger backend gives what waits for longer than a third of it back to "
          "a classic intake and takes it again; 0 = never.")},

    {ROW("work.queue", TEXT, work.queue, "harbinger.work"), .syntax = CONF_S_NAME, MINIMAL,
     HELP("Priority queue that workers consume from.")},
    {ROW("work.type", ENUM, work.type, "classic"), .names = work_type_names,
     HELP("Type of work.queue when the rabbitmq backend creates it. A quorum queue is replicated and takes over the intake's "
          "delivery limit. It has no priorities before RabbitMQ 4.0, and before 4.3 it helps short jobs only if they are "
          "fewer than two in three.")},
    {ROW("work.exchange", TEXT, work.exchange, ""), .syntax = CONF_S_NAME_OR_EMPTY, .example = "tasks",
     HELP("Exchange to publish to with the original routing key; \"\" = straight into work.queue.")},
    {ROW("work.routing_key", ENUM, work.routing_key, "both"), .names = routing_key_names,
     HELP("Routing key of a job in work.queue, which its dead-letter exchange routes by: the job's original key, the name "
          "of work.queue, or both, so that a binding on either matches. Ignored with work.exchange.")},
    {ROW("work.priorities", NUMBERS, work.priorities, "[]"), RANGE("0", "255"), .example = "[9, 5, 1]",
     HELP("AMQP priority of each level, shortest work first; [] = levels-1 down to 0.")},
    {ROW("work.respect_priority", ENUM, work.respect_priority, "auto"), .names = respect_names, R,
     HELP("What a producer's priority does. auto = if the intake is a priority queue, higher priorities go first, and short "
          "jobs go first within each priority. always = the priority replaces the job's level; nonzero = the same, except "
          "for priority 0; never = it is ignored.")},
    {ROW("work.impersonate", BOOL, work.impersonate, "false"),
     HELP("Keep the property user_id; the sidecar's RabbitMQ user must have the tag impersonator.")},

    {ROW("spill.enabled", BOOL, spill.enabled, "false"), R,
     HELP("When the backlog outgrows the window, move jobs to spill queues in RabbitMQ, one for each size, so that short "
          "jobs are reached. Workers that bypass Harbinger do not see spilled jobs until `harbinger spill restore` has run.")},
    {ROW("spill.window", UNSIGNED, spill.window, "500"), RANGE("1", "65535"),
     HELP("The oldest jobs of each spill queue that Harbinger holds and orders.")},
    {ROW("spill.unconfirmed", UNSIGNED, spill.unconfirmed, "1500"), RANGE("1", "65535"),
     HELP("The most jobs that are on their way to a spill queue at a time. A crash can make so many jobs run twice.")},

    {ROW("sept.work_ratio", DOUBLE, sept.work_ratio, "0"), RANGE("0", "1000"),
     HELP("The largest messages, which hold one part in so many of all work, stay in their order; 0 = 2 with the "
          "harbinger backend, 1.5 with RabbitMQ, where nothing else protects them.")},
    {ROW("sept.patience", DOUBLE, sept.patience, "0.25"), RANGE(">0", "100"),
     HELP("The harbinger backend lets a message wait for about so much longer, as a share, than first come, first "
          "served would; more makes the others faster.")},
    {ROW("sept.own_share", DOUBLE, sept.own_share, "0.25"), RANGE("0", "100"),
     HELP("A message may wait for this share of its own expected duration besides.")},
    {ROW("sept.grace", DURATION, sept.grace, "1s"), RANGE("0", "365d"),
     HELP("A message may wait for so much longer besides.")},

    {ROW("broker.order", ENUM, broker.order, "auto"), .names = order_names,
     HELP("Which waiting message is next: auto = as the policy has it, sept by keys; levels = by strict levels under "
          "sept too; fifo = by arrival.")},
    {ROW("broker.aging_threshold", DURATION, broker.aging_threshold, "5s"), RANGE("0", "365d"),
     HELP("A message that waited so long moves one level up; 0 = no aging.")},
    {ROW("broker.aging_interval", DURATION, broker.aging_interval, "500ms"), RANGE("1ms", "365d"),
     HELP("Time between two looks for such messages.")},
    {ROW("broker.weights", NUMBERS, broker.weights, "[]"), RANGE("1", "1000"), .example = "[8, 3, 1]",
     HELP("Share of worker time for each level, shortest work first; [] = the shortest always goes first.")},
    {ROW("broker.pause_when_behind", ENUM, broker.pause_when_behind, "auto"), .names = pause_names,
     HELP("Whether aging waits while the level above is behind with promoted messages; auto = with weights.")},
    {ROW("broker.ttl", DURATION, broker.ttl, "0"), RANGE("0", "365d"),
     HELP("A message without an expiration of its own is parked when it was not handled for so long; 0 = never.")},
    {ROW("broker.max_attempts", U64, broker.max_attempts, "0"), RANGE("0", "1000000"),
     HELP("A job is parked when this many attempts have failed. 0 = the intake's delivery limit applies if it has one; "
          "otherwise 3, but no job is parked in shadow mode, or while many jobs fail and none succeeds.")},
    {ROW("broker.lease", DURATION, broker.lease, "30s"), RANGE("0", "365d"),
     HELP("Time that a worker has for a message over gRPC; then the attempt has failed. 0 = no limit. Over AMQP it has as "
          "long as its connection lasts.")},
    {ROW("broker.extendable_leases", BOOL, broker.extendable_leases, "false"),
     HELP("Whether a worker may have its lease begin anew.")},
    {ROW("broker.history", DURATION, broker.history, "60s"), RANGE("0", "365d"),
     HELP("How long a settlement is remembered, so that its repetition is answered as the first.")},
    {ROW("broker.history_entries", U64, broker.history_entries, "10000"), RANGE("1", "16777216"),
     HELP("How many are.")},
    {ROW("broker.batch", U64, broker.batch, "256"), RANGE("1", "1048576"),
     HELP("The most leases, expired messages or promotions handled in one go.")},
    {ROW("broker.max_messages", U64, broker.max_messages, "1000000"), RANGE("0", "4294967295"),
     HELP("Messages in the broker, those of the intake included; 0 = no bound.")},
    {ROW("broker.max_bytes", SIZE, broker.max_bytes, "256MiB"), RANGE("0", "1024GiB"),
     HELP("Bytes of those that clients have submitted; 0 = no bound. The intake has its own.")},
    {ROW("broker.max_dead", U64, broker.max_dead, "10000"), RANGE("0", "4294967295"),
     HELP("Dead letters kept of those that clients have submitted; the intake's are parked.")},
    {ROW("broker.max_dead_bytes", SIZE, broker.max_dead_bytes, "64MiB"), RANGE("0", "1024GiB"),
     HELP("Their bytes.")},
    {ROW("broker.dead_overflow", ENUM, broker.dead_overflow, "drop_oldest"), .names = dead_names,
     HELP("What happens when there are more.")},

    {ROW("rpc.listen", TEXT, rpc.listen, "127.0.0.1:50051"), .syntax = CONF_S_LISTEN,
     HELP("Address that workers and clients connect to with gRPC; port 0 = any free one, logged; \"\" = off.")},
    {ROW("rpc.certificate", TEXT, rpc.certificate, ""), .example = "/etc/harbinger/server.pem",
     HELP("PEM file with the server's certificate, read again on SIGHUP; \"\" = in the clear.")},
    {ROW("rpc.key", TEXT, rpc.key, ""), .example = "/etc/harbinger/server.key",
     HELP("PEM file with its private key.")},
    {ROW("rpc.token_file", TEXT, rpc.token_file, ""), .example = "/etc/harbinger/token",
     HELP("File whose first line every call must bring as bearer token, read again on SIGHUP; \"\" = no token.")},
    {ROW("rpc.max_connections", UNSIGNED, rpc.max_connections, "1024"), RANGE("1", "65535"),
     HELP("Connections at a time.")},
    {ROW("rpc.max_streams", UNSIGNED, rpc.max_streams, "2048"), RANGE("1", "65535"),
     HELP("Calls under way at a time on one connection.")},
    {ROW("rpc.max_message", SIZE, rpc.max_message, "4MiB"), RANGE("1KiB", "1GiB"),
     HELP("Largest request that is taken.")},
    {ROW("rpc.max_connection_bytes", SIZE, rpc.max_connection_bytes, "16MiB"), RANGE("2MiB", "4GiB"),
     HELP("Bytes held for one connection, each way; one that leaves more unread can soon send no requests. One large "
          "message may exceed it.")},
    {ROW("rpc.max_pull_wait", DURATION, rpc.max_pull_wait, "5s"), RANGE("1ms", "1h"),
     HELP("The longest that a Pull waits for a message.")},
    {ROW("rpc.durable", BOOL, rpc.durable, "false"), SCOPE(QUEUE),
     HELP("Whether Submit publishes the job to the intake and answers after RabbitMQ's confirm. With false, a submitted "
          "job is in memory only, and a restart loses it.")},

    {ROW("proxy.listen", TEXT, proxy.listen, ""), .syntax = CONF_S_LISTEN, .example = "127.0.0.1:5673",
     HELP("Address that AMQP workers connect to instead of RabbitMQ: they change host and port, nothing else; "
          "port 0 = any free one, logged; \"\" = off.")},
    {ROW("proxy.certificate", TEXT, proxy.certificate, ""), .example = "/etc/harbinger/server.pem",
     HELP("PEM file with the server's certificate, read again on SIGHUP; \"\" = in the clear.")},
    {ROW("proxy.key", TEXT, proxy.key, ""), .example = "/etc/harbinger/server.key",
     HELP("PEM file with its private key; \"\" = it is in proxy.certificate.")},
    {ROW("proxy.proxy_protocol", BOOL, proxy.proxy_protocol, "false"),
     HELP("Require a PROXY protocol header (version 1 or 2) from a load balancer on every connection, and use the "
          "client address that it reports. Only the load balancer should be able to reach proxy.listen then.")},
    {ROW("proxy.upstream", TEXT, proxy.upstream, ""), .example = "rabbit.example:5672",
     HELP("Host and port of the RabbitMQ that each worker gets a connection to, with its own user and password; "
          "\"\" = those of amqp.uri.")},
    {ROW("proxy.upstream_tls", BOOL, proxy.upstream_tls, "false"),
     HELP("Whether the connections to it use TLS, with amqp.ca_file, server_name and verify, and without a certificate "
          "of their own; those to amqp.uri do where it says amqps.")},
    {ROW("proxy.max_connections", UNSIGNED, proxy.max_connections, "1024"), RANGE("1", "65535"),
     HELP("Workers' connections at a time; each is one to RabbitMQ too. With a list of queues the default is 4096.")},
    {ROW("proxy.max_connection_bytes", SIZE, proxy.max_connection_bytes, "1MiB"), RANGE("64KiB", "4GiB"),
     HELP("Bytes held for one connection, each way; one message may pass it.")},
    {ROW("proxy.max_window", UNSIGNED, proxy.max_window, "0"), RANGE("0", "65535"),
     HELP("A fixed limit on the jobs that a consumer has at a time, whatever its prefetch. It turns inference off, and "
          "durations are right only if it equals the number of jobs that the consumer runs at once. With 0, Harbinger "
          "infers that number for each consumer.")},
    {ROW("proxy.narrow_windows", BOOL, proxy.narrow_windows, "true"), R, SCOPE(QUEUE),
     HELP("Deliver only the jobs that a consumer can start, so that short jobs can overtake the others. With false, each "
          "consumer gets its whole prefetch, and durations are still inferred.")},
    {ROW("proxy.celery_acks_late", BOOL, proxy.celery_acks_late, "false"),
     HELP("Set this if Celery's workers run with task_acks_late and one process each. Harbinger detects late acks by "
          "itself when a worker runs several tasks at once.")},
    {ROW("proxy.barrier", BOOL, proxy.barrier, "true"),
     HELP("Acks wait until what their channel has published before has reached RabbitMQ, as on RabbitMQ alone.")},
    {ROW("proxy.serve_work_queue", BOOL, proxy.serve_work_queue, "true"), SCOPE(QUEUE),
     HELP("Whether workers that consume work.queue by name get the intake's jobs too. Read permission on work.queue is "
          "then enough to get them. With false, Harbinger does not use or create that queue. With a list of queues "
          "the default is false.")},
    {ROW("proxy.allow_guest", BOOL, proxy.allow_guest, "false"),
     HELP("Whether user guest may come from other machines, which RabbitMQ itself refuses. So may AMQP 1.0 then: there "
          "the proxy does not see who logs in.")},

    {ROW("parked.queue", TEXT, parked.queue, "harbinger.parked"), .syntax = CONF_S_NAME,
     HELP("Queue for messages that RabbitMQ refuses, and with the harbinger backend for those that have failed too often, "
          "with the reason in a header.")},

    {ROW("reports.exchange", TEXT, reports.exchange, "harbinger.reports"), .syntax = CONF_S_NAME,
     HELP("Fanout exchange that workers publish their reports to.")},
    {ROW("reports.queue", TEXT, reports.queue, "harbinger.reports"), .syntax = CONF_S_NAME,
     HELP("Queue that the sidecar reads reports from.")},
    {ROW("reports.max_duration", DURATION, reports.max_duration, "11d"), RANGE("1ms", "365d"), R,
     HELP("Longer reported durations are refused.")},
    {ROW("reports.remembered_ids", U64, reports.remembered_ids, "1000000"), RANGE("0", "100000000"),
     HELP("Ids remembered so that a job is learned once. With a list of queues the default is 20000.")},
    {ROW("reports.share", BOOL, reports.share, "true"), SCOPE(VHOST),
     HELP("Replicas exchange what they learn and divide the backlog, through an exchange with the name of "
          "reports.exchange followed by .replicas. This needs amqp.topology: declare.")},

    {ROW("celery.event_exchange", TEXT, celery.event_exchange, "celeryev"), .syntax = CONF_S_NAME_OR_EMPTY, SCOPE(QUEUE),
     HELP("Celery's setting event_exchange. With the rabbitmq backend and amqp.topology: declare, Harbinger learns "
          "durations from the task events on this exchange; \"\" = off. The proxy recognizes events on any exchange.")},
    {ROW("celery.enable_events", BOOL, celery.enable_events, "false"),
     HELP("Turn on the task events of all Celery workers in the vhost by remote control, every 5 seconds, so that "
          "they need no -E. Needs write permission on the control exchange.")},
    {ROW("celery.control_exchange", TEXT, celery.control_exchange, "celery"), .syntax = CONF_S_NAME,
     HELP("Celery's setting control_exchange. celery.enable_events publishes to this name followed by .pidbox.")},

    {ROW("key.producer", SOURCES, key.producer, "[user_id, app_id]"), .sources = PRODUCERS, R,
     HELP("Where a key's first part comes from: the first that is present, else \"-\".")},
    {ROW("key.label", SOURCES, key.label, "[auto]"), .sources = LABELS, R,
     HELP("Where a key's second part, the kind of job, comes from. The first source that is present wins. auto tries the "
          "headers and body fields of well-known frameworks, and then the routing key.")},
    {ROW("key.size", SOURCE, key.size, "none"), .sources = SIZES, R, .example = "body",
     HELP("Add a size class (a power of two) to the key: of the body's length, or of a number in another source.")},
    {ROW("key.chain", BOOL, key.chain, "false"), R,
     HELP("Estimate along the chain of producer, kind and size, so that a key with few durations leans on the part "
          "before it. Turn it on whenever key.size is set. Needs policy: sept.")},

    {ROW("static", LABELS, static_levels, ""), RANGE("0", "9"), R, .example = "reserve_inventory: 0", SCOPE(QUEUE),
     HELP("Levels by hand, LABEL: LEVEL, for mode static; other labels get default_level.")},

    {ROW("predictor.summary", ENUM, predictor.summary, "median"), .names = summary_names,
     HELP("What stands for a key's durations.")},
    {ROW("predictor.min_samples", U64, predictor.min_samples, "20"), RANGE("1", "1073741824"),
     HELP("Durations that a key must have before it is predicted.")},
    {ROW("predictor.boundary_refresh_every", U64, predictor.boundary_refresh_every, "256"), RANGE("1", "1073741824"),
     HELP("Durations, of all keys, between two looks at the boundaries of the levels.")},
    {ROW("predictor.global_min_samples", U64, predictor.global_min_samples, "100"), RANGE("0", "1073741824"),
     HELP("Durations, of all keys, before the first boundaries.")},
    {ROW("predictor.spread_quantile", DOUBLE, predictor.spread_quantile, "0.99"), RANGE(">0.5", "1"),
     HELP("Quantile that is compared with the median to see how far a key spreads.")},
    {ROW("predictor.max_spread_ratio", DOUBLE, predictor.max_spread_ratio, "16"), RANGE("1", "1e9"),
     HELP("Keys whose quantile is more than this many medians are not predicted.")},
    {ROW("predictor.max_censored_fraction", DOUBLE, predictor.max_censored_fraction, "0.05"), RANGE("0", "1"),
     HELP("Keys with a larger share of timeouts are not predicted.")},
    {ROW("predictor.decay", DOUBLE, predictor.decay, "0.995"), RANGE(">0", "1"),
     HELP("Weight that a key's older durations keep at each new one.")},
    {ROW("predictor.global_decay", DOUBLE, predictor.global_decay, "0.9999"), RANGE(">0", "1"),
     HELP("The same for the durations of all keys together.")},
    {ROW("predictor.time_half_life", DURATION, predictor.time_half_life, "10min"), RANGE("0", "365d"),
     HELP("Time in which a key's durations lose half of their weight; 0 = never.")},
    {ROW("predictor.stale_after", DURATION, predictor.stale_after, "30min"), RANGE("0", "365d"),
     HELP("A key without activity for longer is forgotten; 0 = never.")},
    {ROW("predictor.idle_eviction", DURATION, predictor.idle_eviction, "10min"), RANGE("0", "365d"),
     HELP("A full table gives up keys idle for this long; 0 = never.")},
    {ROW("predictor.cold_eviction_grace", DURATION, predictor.cold_eviction_grace, "30s"), RANGE("0", "365d"),
     HELP("The same for keys that have fewer than min_samples durations; 0 = never. With policy sept, any value but 0 "
          "also lets a busy new key replace a rarely used one at once.")},
    {ROW("predictor.histogram_bins", UNSIGNED, predictor.histogram_bins, "48"), RANGE("8", "1024"),
     HELP("Bins of a key's histogram, geometric between min and max.")},
    {ROW("predictor.min", DURATION, predictor.min, "1ms"), RANGE("1us", "365d"),
     HELP("Upper edge of the first bin.")},
    {ROW("predictor.max", DURATION, predictor.max, "10min"), RANGE("1us", "365d"),
     HELP("Upper edge of the last bin; longer durations count as this.")},
    {ROW("predictor.max_keys", U64, predictor.max_keys, "16384"), RANGE("1", "8388608"),
     HELP("Keys in the table.")},
    {ROW("predictor.hysteresis", DOUBLE, predictor.hysteresis, "0.1"), RANGE("0", "<1"),
     HELP("How far, as a fraction, a boundary or a key must move before its level changes.")},

    {ROW("snapshot.path", TEXT, snapshot.path, "auto"), .example = "/var/lib/harbinger/predictor.snapshot",
     HELP("File that keeps what was learned; auto = predictor.snapshot in $STATE_DIRECTORY, off where that is "
          "unset; \"\" = off.")},
    {ROW("snapshot.interval", DURATION, snapshot.interval, "60s"), RANGE("1s", "365d"),
     HELP("Time between two snapshots; one more is taken at shutdown.")},

    {ROW("journal.path", TEXT, journal.path, ""), .example = "/var/lib/harbinger/journal.tsv",
     HELP("File that is told each decision and each lesson, for harbinger replay; SIGHUP opens it again; \"\" = off.")},

    {ROW("recorder.path", TEXT, recorder.path, ""), .example = "/var/lib/harbinger/recording",
     HELP("Folder that gets the arrival and the outcome of every job, for harbinger simulate and harbinger advise. It is "
          "created if its parent exists. \"\" = off.")},
    {ROW("recorder.enabled", BOOL, recorder.enabled, "true"), R, SCOPE(QUEUE),
     HELP("Whether jobs are recorded while recorder.path is set. Use it to pause the recorder, or to leave a queue out.")},
    {ROW("recorder.fields", SOURCES, recorder.fields, "[]"), .sources = PRODUCERS | BIT(CONF_SOURCE_TYPE), R, SCOPE(QUEUE),
     .example = "[header:tenant, json:job.pages]",
     HELP("Up to 8 sources, as in the section key, whose values are recorded with each job. The source of key.size is "
          "always recorded.")},
    {ROW("recorder.max_bytes", SIZE, recorder.max_bytes, "1GiB"), RANGE("1MiB", "1024GiB"),
     HELP("The oldest files are deleted to keep the folder within this size. A job takes about 360 bytes.")},
    {ROW("recorder.max_age", DURATION, recorder.max_age, "7d"), RANGE("1min", "365d"),
     HELP("A file is deleted when its first line is this old.")},
    {ROW("recorder.buffer_bytes", SIZE, recorder.buffer_bytes, "8MiB"), RANGE("64KiB", "1GiB"),
     HELP("Memory for lines that wait for the disk. When it is full, new lines are dropped and counted.")},

    {ROW("memory.limit", SIZE, memory.limit, "256MiB"), RANGE("1MiB", "1024GiB"), R,
     HELP("Bytes of jobs that all queues listed under queues hold together. It has no effect without that list.")},

    {ROW("http.listen", TEXT, http.listen, "127.0.0.1:9690"), .syntax = CONF_S_LISTEN,
     HELP("Address of the web page, /metrics, /status, /keys, /why, /livez and /readyz; port 0 = any free one, logged; \"\" = off.")},
    {ROW("http.certificate", TEXT, http.certificate, ""), .example = "/etc/harbinger/server.pem",
     HELP("PEM file with the server's certificate and its chain, read again on SIGHUP; \"\" = no TLS.")},
    {ROW("http.key", TEXT, http.key, ""), .example = "/etc/harbinger/server.key",
     HELP("PEM file with the private key; \"\" = the key is in the certificate's file.")},
    {ROW("http.token_file", TEXT, http.token_file, ""), .example = "/etc/harbinger/http-token",
     HELP("File whose first line clients must send as a bearer token, read again on SIGHUP. Probes of /livez and /readyz "
          "need none. \"\" = no token.")},

    {ROW("admin.token_file", TEXT, admin.token_file, ""), .example = "/etc/harbinger/admin-token",
     HELP("File whose first line calls must bring that change things, dlq redrive, dlq purge, drain and purge; it is good for all "
          "other calls too; read again on SIGHUP; \"\" = such calls come over admin.socket alone.")},
    {ROW("admin.socket", TEXT, admin.socket, "auto"), .example = "/run/harbinger/admin.sock",
     HELP("Unix socket for all calls of rpc.listen, without a token, for owner and group; auto = admin.sock in "
          "$RUNTIME_DIRECTORY, off where that is unset; \"\" = off.")},

    {ROW("management.uri", TEXT, management.uri, ""), .syntax = CONF_S_HTTP_URI, .example = "http://rabbit.example:15672",
     HELP("RabbitMQ's management API, where the daemon and harbinger check read what AMQP does not show: policies and consumers; with "
          "amqp.uri's user and password unless it has its own, and the certificates of section amqp over https; \"\" = none.")},

    {ROW("log.level", ENUM, log.level, "info"), .names = log_names, R,
     HELP("The least important events that are logged.")},
    {ROW("log.format", ENUM, log.format, "text"), .names = format_names, R,
     HELP("How: text = time and KEY=VALUE fields, json = an object with the same fields; one line for each event.")},

    {ROW("shutdown.timeout", DURATION, shutdown.timeout, "30s"), RANGE("0", "1h"),
     HELP("After SIGTERM, everything that is left to do gets this long together: confirms, acks, closing.")},
    {ROW("shutdown.takeover_socket", TEXT, shutdown.takeover_socket, ""), .example = "/run/harbinger/takeover.sock",
     HELP("Unix socket through which a process that is started with --takeover gets this daemon's ports; \"\" = none. "
          "SIGUSR2 needs no socket.")},
};

static const struct {
    const char *name;
    enum conf_scope scope;
    const char *help;
} sections[] = {
    {"amqp", CONF_SCOPE_VHOST, "The connection to RabbitMQ."},
    {"intake", CONF_SCOPE_QUEUE, "Where messages come from."},
    {"work", CONF_SCOPE_QUEUE, "Where messages go."},
    {"spill", CONF_SCOPE_QUEUE, "How the harbinger backend orders a backlog that is deeper than its window (docs/backlog.md)."},
    {"sept", CONF_SCOPE_QUEUE, "Policy sept: how far messages may be overtaken."},
    {"broker", CONF_SCOPE_QUEUE, "The harbinger backend's order of service, attempts and bounds. Aging and weights belong to policy paper."},
    {"rpc", CONF_SCOPE_DAEMON, "The harbinger backend's gRPC workers and producers."},
    {"proxy", CONF_SCOPE_DAEMON, "The harbinger backend's AMQP workers: on the work queue, and on the intake, they get what it holds; all "
              "else is RabbitMQ's."},
    {"parked", CONF_SCOPE_QUEUE, "Where messages go that nobody can take."},
    {"reports", CONF_SCOPE_QUEUE, "What workers say about finished jobs."},
    {"celery", CONF_SCOPE_VHOST, "How Harbinger gets durations from Celery's task events (docs/celery.md)."},
    {"key", CONF_SCOPE_QUEUE, "What makes two messages the same kind of job. The sources user_id, app_id and type are AMQP properties. "
            "routing_key has its ids replaced by *. json:FIELD is a member of a JSON body, or a path such as json:job.name."},
    {"predictor", CONF_SCOPE_QUEUE, "How durations are learned and become levels. Of these, policy sept has decay, idle_eviction, "
                  "cold_eviction_grace and max_keys; the others belong to policy paper."},
    {"snapshot", CONF_SCOPE_QUEUE, "Keeping what was learned over a restart."},
    {"journal", CONF_SCOPE_QUEUE, "What was decided, and from what."},
    {"recorder", CONF_SCOPE_DAEMON, "A bounded record of the jobs, without their bodies (docs/recorder.md)."},
    {"memory", CONF_SCOPE_DAEMON, "The memory that the queues of a list share."},
    {"http", CONF_SCOPE_DAEMON, "Metrics, health and status."},
    {"admin", CONF_SCOPE_DAEMON, "Who may change things in the harbinger backend."},
    {"management", CONF_SCOPE_DAEMON, "What only RabbitMQ's management plugin tells."},
    {"log", CONF_SCOPE_DAEMON, "Events on standard error."},
    {"shutdown", CONF_SCOPE_DAEMON, "The end."},
};
/* clang-format on */

_Static_assert(ARRAY_SIZE(rows) <= CONF_MAX_OPTIONS, "struct conf has a place for each row");
_Static_assert(ARRAY_SIZE(sections) <= CONF_MAX_SECTIONS, "the reader remembers each section");

const struct conf_option *conf_table(size_t *n_out)
{
    *n_out = ARRAY_SIZE(rows);
    return rows;
}

int conf_table_find(const char *key, size_t n)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (strlen(rows[i].key) == n && memcmp(rows[i].key, key, n) == 0)
            return (int)i;
    return -1;
}

int conf_table_section(const char *name, size_t n)
{
    for (size_t i = 0; i < ARRAY_SIZE(sections); i++)
        if (strlen(sections[i].name) == n && memcmp(sections[i].name, name, n) == 0)
            return (int)i;
    return -1;
}

const char *conf_table_section_help(int section)
{
    return sections[section].help;
}

enum conf_scope conf_table_scope(const struct conf_option *o)
{
    if (o->scope != CONF_SCOPE_SECTION)
        return o->scope;
    int section = conf_table_section(o->key, strcspn(o->key, "."));
    return section >= 0 ? sections[section].scope : CONF_SCOPE_DAEMON;
}

const struct conf_option *conf_table_first_of(int section)
{
    size_t n = strlen(sections[section].name);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (strncmp(rows[i].key, sections[section].name, n) == 0 && rows[i].key[n] == '.')
            return &rows[i];
    return NULL;
}

#define MAX_KEY 48

/* Levenshtein's distance; texts longer than a key can be are far from everything. */
static size_t distance(const char *a, const char *b)
{
    size_t n = strlen(a), m = strlen(b), row[MAX_KEY + 1];
    if (n > MAX_KEY || m > MAX_KEY)
        return SIZE_MAX;
    for (size_t j = 0; j <= m; j++)
        row[j] = j;
    for (size_t i = 1; i <= n; i++) {
        size_t diagonal = row[0];
        row[0] = i;
        for (size_t j = 1; j <= m; j++) {
            size_t best = diagonal + (a[i - 1] != b[j - 1]);
            diagonal = row[j];
            if (row[j] + 1 < best)
                best = row[j] + 1;
            if (row[j - 1] + 1 < best)
                best = row[j - 1] + 1;
            row[j] = best;
        }
    }
    return row[m];
}

static const char *last_part(const char *key)
{
    const char *dot = strrchr(key, '.');
    return dot != NULL ? dot + 1 : key;
}

const char *conf_table_nearest(const char *key)
{
    const char *nearest = NULL;
    size_t best = strlen(key) / 3 + 1; /* farther is a guess, not help */
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        /* The right name in the wrong section is as good as one letter off. */
        size_t d =
            strcmp(last_part(rows[i].key), last_part(key)) == 0 ? 1 : distance(key, rows[i].key);
        if (d <= best && (nearest == NULL || d < best)) {
            best = d;
            nearest = rows[i].key;
        }
    }
    for (size_t i = 0; i < ARRAY_SIZE(sections); i++) {
        size_t d = distance(key, sections[i].name);
        if (d <= best && (nearest == NULL || d < best)) {
            best = d;
            nearest = sections[i].name;
        }
    }
    return distance(key, "queues") <= 1 ? "queues" : nearest; /* the list has no row */
}

static void append(char *out, size_t size, const char *text)
{
    size_t n = strlen(out);
    if (n + 1 < size)
        snprintf(out + n, size - n, "%s", text);
}

static void append_range(const struct conf_option *o, char *out, size_t size)
{
    char range[96];
    if (o->min[0] == '>')
        snprintf(range, sizeof range, "above %s, at most %s", o->min + 1, o->max);
    else if (o->max[0] == '<')
        snprintf(range, sizeof range, "at least %s, below %s", o->min, o->max + 1);
    else
        snprintf(range, sizeof range, "%s to %s", o->min, o->max);
    append(out, size, range);
}

static void append_names(const char *const *names, char *out, size_t size)
{
    for (size_t i = 0; names[i] != NULL; i++) {
        append(out, size, i == 0 ? "" : names[i + 1] == NULL ? " or " : ", ");
        append(out, size, names[i]);
    }
}

static void append_sources(unsigned allowed, char *out, size_t size)
{
    static const struct {
        enum conf_source_kind kind;
        const char *name;
    } all[] = {
        {CONF_SOURCE_AUTO, "auto"},
        {CONF_SOURCE_NONE, "none"},
        {CONF_SOURCE_BODY, "body"},
        {CONF_SOURCE_USER_ID, "user_id"},
        {CONF_SOURCE_APP_ID, "app_id"},
        {CONF_SOURCE_TYPE, "type"},
        {CONF_SOURCE_ROUTING_KEY, "routing_key"},
        {CONF_SOURCE_EXCHANGE, "exchange"},
        {CONF_SOURCE_HEADER, "header:NAME"},
        {CONF_SOURCE_JSON, "json:FIELD"},
    };
    const char *names[ARRAY_SIZE(all) + 1] = {NULL};
    size_t n = 0;
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        if ((allowed & CONF_SOURCE_BIT(all[i].kind)) != 0)
            names[n++] = all[i].name;
    append_names(names, out, size);
}

static const char *syntax_words(enum conf_syntax syntax)
{
    switch (syntax) {
    case CONF_S_ANY: return "a text";
    case CONF_S_NAME: return "a name of 1 to 255 bytes";
    case CONF_S_NAME_OR_EMPTY: return "a name of at most 255 bytes, or \"\"";
    case CONF_S_INSTANCE: return "at most 64 letters, digits, '.', '_' or '-'";
    case CONF_S_URI: return "an amqp:// or amqps:// URI, or a list of them";
    case CONF_S_LISTEN: return "ADDRESS:PORT, or \"\"";
    case CONF_S_HTTP_URI: return "an http:// or https:// URI, or \"\"";
    }
    return "";
}

void conf_table_range(const struct conf_option *o, char *out, size_t size)
{
    out[0] = '\0';
    if (o->names != NULL)
        append_names(o->names, out, size);
    else if (o->sources != 0)
        append_sources(o->sources, out, size);
    else if (o->min != NULL && o->type != CONF_T_LABELS)
        append_range(o, out, size);
}

void conf_table_expected(const struct conf_option *o, char *out, size_t size)
{
    out[0] = '\0';
    switch (o->type) {
    case CONF_T_TEXT:
    case CONF_T_TEXTS: append(out, size, syntax_words(o->syntax)); return;
    case CONF_T_BOOL: append(out, size, "true or false"); return;
    case CONF_T_ENUM: append_names(o->names, out, size); return;
    case CONF_T_SOURCE: append_sources(o->sources, out, size); return;
    case CONF_T_SOURCES:
        append(out, size, "a list of ");
        append_sources(o->sources, out, size);
        return;
    case CONF_T_UNSIGNED:
    case CONF_T_U64: append(out, size, "an integer, "); break;
    case CONF_T_DOUBLE: append(out, size, "a number, "); break;
    case CONF_T_DURATION:
        append(out, size, "a duration with a unit (ns, us, ms, s, min, h, d), ");
        break;
    case CONF_T_SIZE: append(out, size, "a size with a unit (B, KiB, MiB, GiB), "); break;
    case CONF_T_LEVEL: append(out, size, "auto or an integer, "); break;
    case CONF_T_NUMBERS: append(out, size, "a list of integers, each "); break;
    case CONF_T_LABELS: append(out, size, "labels with integers, each "); break;
    }
    append_range(o, out, size);
}
