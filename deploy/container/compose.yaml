# RabbitMQ, the proxy and Prometheus, to try them together. compose-sidecar.yaml runs the sidecar instead.
#   HARBINGER_PASSWORD=... podman-compose -f deploy/container/compose.yaml up
# Use only letters and digits in the password, because it becomes part of a URI. Anyone who can inspect the containers sees it.
# This file is not tested with a container engine. `scripts/ci kubernetes` tests the image's files.
# Every port is published on the host's loopback address only. Harbinger cannot see that, so it logs port.exposed.
# Read "Security" in docs/operating.md before you publish a port to a network.
# Workers connect to port 5673 and consume the queue `jobs`; producers publish to port 5672. Harbinger waits
# until one of them has declared the queue.
services:
  rabbitmq:
    image: docker.io/library/rabbitmq:3.13-management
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
    command:
      - --set=backend=proxy
      - --set=mode=shadow
      - --set=intake.queue=jobs
      - --set=intake.create=false
      - --set=proxy.listen=0.0.0.0:5673
      - --set=http.listen=0.0.0.0:9690
      - --set=rpc.listen=
    ports: ["127.0.0.1:5673:5673", "127.0.0.1:9690:9690"]
    volumes: [learned:/var/lib/harbinger]

  prometheus:
    image: docker.io/prom/prometheus:v2.55.1
    command: [--config.file=/etc/prometheus/prometheus.yaml]
    ports: ["127.0.0.1:9090:9090"]
    volumes: ["../prometheus:/etc/prometheus:ro"]

volumes: {rabbitmq: {}, learned: {}}
