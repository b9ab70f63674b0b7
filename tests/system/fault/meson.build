# What must be survived, against a private RabbitMQ and the real daemon; skipped where it is not built. What takes
# longest comes first (and before all other suites), so that no processor waits for it at the end.
#
# The tests provoke these faults while jobs flow, and check that no job is lost or changed, and that only jobs in flight run twice. The
# programs cite the faults by number. test_hold.py and test_proxy.py run the proxy, and test_both.py runs both backends. DESIGN.md and
# src/proxy/proxy.h say how the daemon reacts, and tests/sim combines faults.
#
#   1-3    SIGKILL at random, before the confirm, before the ack
#   4      SIGTERM under load, and a second SIGTERM
#   5      the daemon is suspended for longer than the heartbeats allow
#   6-7    RabbitMQ is killed, stopped, started again
#   8      one of the two connections is closed
#   9      a connection breaks within a frame
#   10     one or both connections go silent without closing
#   11     a slow network, late answers
#   12-13  memory and disk alarms, also at the start
#   14     the work queue is gone
#   16     the intake queue is deleted and created again
#   17     the work queue or the parked queue is full and rejects publishes; the parked queue never confirms
#   18     the work queue is full and drops jobs; RabbitMQ loses them, and the log, a metric and `harbinger check` warn of it
#   19     a queue's process or the vhost crashes. This can repeat acknowledged jobs too, because RabbitMQ 3.10 forgets some acks from
#          shortly before and after the crash of a classic queue's process.
#   20-21  messages that RabbitMQ refuses, huge or odd headers, copies by CC
#   22     queues that are missing, down, or declared with other arguments
#   23     a password is rotated, the user or the vhost is deleted, a permission is revoked
#   25     reports are flooded, malformed, forged or repeated
#   26     the reports queue is deleted or full
#   28     the wall clock jumps, the machine sleeps
#   29     file descriptors or memory run out
#
# The other faults' tests are elsewhere in tests/system, unless the path begins with tests/:
#
#   24     a certificate has expired, or has the wrong name or authority: integration/test_tls.py
#   27     a snapshot meets a full or read-only disk, or is killed at any moment, cut off anywhere or damaged: tests/unit/io/test_store.c,
#          tests/unit/core/test_snapshot.c, fault/test_edges.py
#   30     a quorum queue with a delivery limit of 3 meets idle periods, restarts, kills, consumer timeouts, large jobs, lost connections,
#          and a seeded mix of all: quorum/test_returns.py, quorum/test_counted.py, quorum/test_random.py
#   31     fault 30 while an alarm, a permission or a full queue prevents publishing: quorum/test_obstacles.py
#   32     a clean stop, a replica that is cut off, an auto-delete intake, a delete with if-empty: quorum/test_stop.py, quorum/test_way_back.py
#   33     in a three-node cluster with two replicas, the leader is killed, each node is drained, one is cut off, and replicas are killed;
#          with ten queues, nodes and replicas restart in turn: cluster/
#   34     the link is cut while jobs are held, and recovers; a crash with a backlog at a delivery limit of 3: holding/test_faults.py
#   35     the daemon or RabbitMQ is killed while jobs are spilled: spill/test_faults.py
#   36     every job fails at gRPC workers: tests/unit/proxy/test_retries.c
#   37     a worker's permission is refused, its commit fails, or it overruns the consumer timeout: tests/unit/io/test_proxy_intake.c

# A sanitizer has its own allocator.
if plain
  test('fault-few-allocations', with_rabbit, args: [python.full_path(), files('test_few_allocations.py')],
    suite: ['allocations', 'release', 'sidecar'], protocol: 'tap', env: live_env, timeout: 300, priority: 1,
    depends: [fewmalloc, worker])
endif

foreach name, tags : {'both': ['sidecar'], 'edges': ['sidecar'], 'broker': ['sidecar'], 'hold': [], 'messages': ['rabbitmq3', 'sidecar'],
                      'kill': ['sidecar'], 'reports': ['sidecar']}
  test('fault-' + name, with_rabbit, args: [python.full_path(), files('test_@0@.py'.format(name))],
    suite: ['fault'] + tags, protocol: 'tap', env: live_env, timeout: 600, priority: 1,
    depends: [faultproxy, load, slowsync, worker])
endforeach

# A sanitizer keeps freed memory, so there is nothing to see.
if plain
  test('memory', with_rabbit, args: [python.full_path(), files('test_memory.py')],
    suite: ['memory', 'release', 'sidecar'], protocol: 'tap', env: live_env, timeout: 180, is_parallel: false, depends: load)
endif

# AMQP workers of their own; the same must hold on RabbitMQ alone and through the proxy.
foreach arm : ['direct', 'proxy']
  test('fault-proxy-' + arm, with_rabbit, args: [python.full_path(), files('test_proxy.py')],
    suite: ['fault'] + (arm == 'direct' ? ['peer'] : []), protocol: 'tap',
    env: live_env + {'HARBINGER_TEST_ARM': arm}, timeout: 300, priority: 1, depends: [faultproxy, harbingerd])
endforeach
