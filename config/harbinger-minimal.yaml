# The least that a harbingerd somewhere else needs; all options: harbinger.yaml(5).
amqp:
  uri: amqp://guest:guest@127.0.0.1:5672/%2f
intake:
  queue: harbinger.intake
  create: false
work:
  queue: harbinger.work
