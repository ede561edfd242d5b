// Package alerts produces faults with real NATS servers and nodes, and checks that a real Prometheus alerts on
// them with the shipped rules. Run it with `make alerts-live`, as root on Linux: a full disk is a small tmpfs.
package alerts
