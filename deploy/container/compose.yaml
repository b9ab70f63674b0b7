# RabbitMQ, the sidecar and a Celery worker, to try them together. Run this in the source tree:
#   export HARBINGER_PASSWORD=$(openssl rand -hex 24) COMPOSE_FILE=deploy/container/compose.yaml
#   docker compose up --build --detach
#   docker compose exec worker python photos.py
#   docker compose exec harbinger harbinger gain
# To let short jobs go first, set `mode: predictive` in harbinger.yaml, and run `docker compose restart harbinger`.
# RabbitMQ keeps the password of its first start until you run `docker compose down --volumes`. Use only letters and digits in it,
# because it becomes part of a URI. Anyone who can inspect the containers sees it.
# Every port is published on the host's loopback address only. Harbinger cannot see that, so it logs port.exposed.
# This file is not tested with a container engine. The tests run its sidecar and its worker without one.
name: harbinger-sidecar
services:
  rabbitmq:
    image: rabbitmq:4.2-management
    hostname: rabbitmq # RabbitMQ stores its data under this name
    environment:
      RABBITMQ_DEFAULT_USER: harbinger
      RABBITMQ_DEFAULT_PASS: "${HARBINGER_PASSWORD:?set HARBINGER_PASSWORD}"
    ports: ["127.0.0.1:5672:5672", "127.0.0.1:15672:15672"]
    volumes: [rabbitmq:/var/lib/rabbitmq]
    healthcheck: {test: [CMD, rabbitmq-diagnostics, -q, check_port_connectivity], interval: 5s, retries: 24}

  harbinger:
    build: {context: ../.., dockerfile: deploy/container/Containerfile}
    depends_on: {rabbitmq: {condition: service_healthy}}
    restart: on-failure
    stop_grace_period: 45s # longer than shutdown.timeout
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
    environment:
      HARBINGER_AMQP_URI: "amqp://harbinger:${HARBINGER_PASSWORD}@rabbitmq/"
    ports: ["127.0.0.1:9690:9690"]
    volumes: ["./harbinger.yaml:/etc/harbinger/harbinger.yaml:ro", learned:/var/lib/harbinger]

  # The worker connects to RabbitMQ, and keeps working while Harbinger is down.
  worker:
    build: {context: ../.., dockerfile: deploy/container/worker.Dockerfile}
    depends_on: {rabbitmq: {condition: service_healthy}}
    restart: on-failure
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
    environment:
      CELERY_BROKER_URL: "amqp://harbinger:${HARBINGER_PASSWORD}@rabbitmq/"

  # This service starts only with `docker compose --profile prometheus up`.
  prometheus:
    profiles: [prometheus]
    image: prom/prometheus:v2.55.1
    command: [--config.file=/etc/prometheus/prometheus.yaml]
    ports: ["127.0.0.1:9090:9090"]
    volumes: ["../prometheus:/etc/prometheus:ro"]

volumes: {rabbitmq: {}, learned: {}}
