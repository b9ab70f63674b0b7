"""Seeded sequences of operations give the same results on plain RabbitMQ and through the proxy in shadow mode.

HARBINGER_TEST_SEEDS=7,8,9 runs other seeds.
"""
import os
import sys

from scene import CLASSIC, QUORUM, compare, documented, harness
from sequence import Sequence

STEPS = 200
SEEDS = [int(seed) for seed in os.environ.get("HARBINGER_TEST_SEEDS", "").split(",") if seed]


def _compare(arguments, seed):
    for one in SEEDS or range(seed, seed + (2000 if harness.LONG else 100), 100):
        print(f"# seed {one}", file=sys.stderr)
        compare(lambda scene, one=one: Sequence(scene, one).run(STEPS), arguments)


def a_classic_queue():
    _compare(CLASSIC, 1)


def a_classic_queue_with_priorities():
    _compare({**CLASSIC, "x-max-priority": 5}, 2)


def a_classic_queue_with_limits_that_are_not_reached():
    _compare({**CLASSIC, "x-message-ttl": 1800000, "x-max-length": 200, "x-max-length-bytes": 50 << 20,
              "x-overflow": "reject-publish", "x-expires": 1800000, "x-dead-letter-routing-key": "dead"}, 3)


def a_quorum_queue():
    """Without a delivery limit, RabbitMQ 3 requeues at the tail."""
    has_limit = harness.rabbitmq_major() >= 4 and documented("order of returned jobs")
    _compare(QUORUM if has_limit else {**QUORUM, "x-delivery-limit": 20}, 4)


def a_quorum_queue_with_a_delivery_limit_that_is_reached():
    _compare({**QUORUM, "x-delivery-limit": 3, "x-message-ttl": 1800000}, 5)


def a_quorum_queue_with_a_delivery_limit_too_low_to_hold_jobs():
    _compare({**QUORUM, "x-delivery-limit": 1}, 6)


harness.main(globals())
