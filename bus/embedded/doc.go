// Package embedded runs a nats-server with JetStream inside the process. It stores everything in one
// directory, and maps producers' subjects to the partitions' logs.
package embedded
