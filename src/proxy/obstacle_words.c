#include "proxy/obstacle_words.h"

struct obstacle_words obstacle_words_usual(enum hold_obstacle obstacle)
{
    static const struct obstacle_words words[HOLD_N_OBSTACLES] = {
        [HOLD_NO_OBSTACLE] = {""},
        [HOLD_STOPPING] = {"the daemon is stopping"},
        [HOLD_REMOVED] = {"the daemon is giving the queue up"},
        [HOLD_BYPASS] = {"an operator has bypassed the queue",
                         .fix = "end that with `harbinger bypass QUEUE --off`", REMEDY_END_BYPASS},
        [HOLD_CONNECTION] = {"the daemon has no connection to RabbitMQ"},
        [HOLD_UNCHECKED] = {"the queue has not been checked yet"},
        [HOLD_RULE] = {"the queue has a rule that Harbinger cannot keep"},
        [HOLD_DRAIN] = {"an operator has drained the daemon",
                        .fix = "restart it to hold jobs again", REMEDY_RESTART},
        [HOLD_SHADOW] = {"shadow mode only watches",
                         .fix = "set `mode: predictive` to order the jobs"},
        [HOLD_FOREIGN] =
            {"the queue has consumers that do not come through Harbinger",
             .fix =
                 "connect them to the proxy (see docs/proxy.md if they fell back to RabbitMQ), "
                 "or set `intake.hold: always` if they are replicas that cannot exchange messages",
             REMEDY_LIST_CONSUMERS},
        [HOLD_STALL] = {"a job could not start although a worker had room",
                        .fix = "Harbinger will try again", REMEDY_JOBS},
        [HOLD_TURNOVER] = {"workers have left or changed the replica before they got the held jobs",
                           .fix = "Harbinger will try again when they stay connected", REMEDY_JOBS},
        [HOLD_REFUSED] = {"RabbitMQ does not let the daemon consume the queue",
                          .fix = "its user needs the read permission"},
        [HOLD_REPLICA] = {"another replica passes its workers to RabbitMQ",
                          .fix = "its /status says why"},
        [HOLD_IDLE] = {"no workers"},
        [HOLD_OLD_BACKLOG] = {"jobs have waited for an unknown part of their TTL",
                              .fix = "Harbinger will hold the jobs once this backlog is done"},
    };
    return words[obstacle];
}
