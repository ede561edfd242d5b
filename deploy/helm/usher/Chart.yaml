apiVersion: v2
name: usher
description: Real-time audiences over NATS
type: application
version: 0.1.0
kubeVersion: ">=1.25.0-0"
