# The sidecar for the queue "jobs", as `harbinger init` sets it up. harbinger.yaml(5) describes all options.
backend: sidecar

# In shadow mode Harbinger learns how long jobs take, but keeps their order. With predictive, short jobs go first.
mode: shadow

amqp:
  uri: amqp://harbinger@127.0.0.1:5672/
  password_file: /etc/harbinger/password

# The management API shows the policies of your queues. Harbinger's user needs the tag monitoring.
management:
  uri: http://127.0.0.1:15672

# Without systemd, also set snapshot.path, or a restart forgets what Harbinger has learned.

queues:
  - name: jobs
