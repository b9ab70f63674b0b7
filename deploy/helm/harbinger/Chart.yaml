apiVersion: v2
name: harbinger
description: Lets short jobs go first in a RabbitMQ queue
type: application
version: 0.8.0
appVersion: "0.8.0"
# Native sidecar containers and the preStop action "sleep" are on by default from 1.30.
kubeVersion: ">=1.30.0-0"
