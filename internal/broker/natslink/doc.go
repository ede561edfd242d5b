// Package natslink keeps a NATS connection on a server that works. A network fault sends no error, so it has
// to be detected: [Options] detects a silent server, and a [Monitor] one that responds but is cut off from
// its cluster. [Resend] gets a request past a frozen node.
package natslink
