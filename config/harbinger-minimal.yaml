# A minimal configuration of harbingerd. harbinger.yaml(5) describes all options.
amqp:
  uri: amqp://guest:guest@127.0.0.1:5672/%2f
intake:
  queue: harbinger.intake
  create: false
work:
  queue: harbinger.work
