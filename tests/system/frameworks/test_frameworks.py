"""Real frameworks at their default settings, with only host and port changed: short jobs go first."""
import os
import subprocess

import frameworks
import harness
from harness import equal
from ordering import LONG_JOBS, check_order, learned, narrow_window, warm_up, warm_up_singly
from workers import free_address


def _test_of(framework):
    def test():
        with frameworks.Deployment(framework, proxied=True) as deployment:
            if framework.name == "nestjs":  # its window is still a probe of several jobs, so the backlog is larger
                milliseconds = warm_up_singly(deployment)
                check_order(deployment, milliseconds, 2 * LONG_JOBS)
            else:
                milliseconds = warm_up(deployment)
                if framework.name == "java":
                    narrow_window(deployment, milliseconds)
                check_order(deployment, milliseconds)
            deployment.finish()
            equal((deployment.lost(), deployment.duplicated()), ([], []), "lost and duplicated jobs")
            for queue in framework.queues:
                estimates = learned(deployment, queue)
                print(f"# {framework.name}, queue {queue}: learned {estimates} ms for {milliseconds}", flush=True)
                assert estimates["short"] < estimates["long"], estimates
    return test


def _go_closes_cleanly():
    """amqp091 reports `501 EOF` if the server closes the socket right after close-ok."""
    program, address, queue = frameworks.go_program(), free_address(), "jobs"
    with harness.connect() as connection:
        connection.channel().queue_declare(queue, durable=True)
    try:
        with harness.Daemon({"backend": "proxy", "proxy.listen": address, "rpc.listen": ""}, queue=queue):
            subprocess.run([program, "close"], env={**os.environ, "JOBS_BROKER": f"amqp://guest:guest@{address}/%2f"},
                           timeout=frameworks.LIMIT_S, check=True)
    finally:
        harness.delete_queues(queue)


harness.main({"a_clean_close_gives_no_error_with_go": _go_closes_cleanly,
              **{f"short_jobs_go_first_with_{framework.name}": _test_of(framework)
                 for framework in frameworks.FRAMEWORKS + frameworks.ON_TWO_QUEUES}})
