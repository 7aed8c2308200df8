apiVersion: v2
name: vibemq
description: A cluster of the MQTT broker vibemq
type: application
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.25.0-0"
keywords: [mqtt, broker, iot]
