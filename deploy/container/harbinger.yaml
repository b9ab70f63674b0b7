# The configuration of the sidecar in compose.yaml, which sets amqp.uri. harbinger.yaml(5) describes all options.
backend: sidecar

# In shadow mode Harbinger learns how long jobs take, but keeps their order. With predictive, short jobs go first.
mode: shadow

# The management API shows the policies of your queues.
management:
  uri: http://rabbitmq:15672

http:
  listen: 0.0.0.0:9690

queues:
  - name: celery
