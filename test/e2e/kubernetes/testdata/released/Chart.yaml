apiVersion: v2
name: keepmq
description: Self-hosted, multi-tenant MQTT cloud for IoT fleets
kubeVersion: ">=1.25.0-0"
# `make packages` sets both versions.
version: 0.0.0
appVersion: 0.0.0
