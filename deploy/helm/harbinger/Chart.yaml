apiVersion: v2
name: harbinger
description: A RabbitMQ sidecar that lets short jobs go first
type: application
version: 0.3.0
appVersion: "0.3.0"
# Native sidecars and the preStop action "sleep" are on by default from 1.30.
kubeVersion: ">=1.30.0-0"
