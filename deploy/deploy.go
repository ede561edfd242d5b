// Package deploy embeds the NATS configuration files. The server inside `usher serve` loads the same accounts
// as standalone NATS servers, so both enforce the same permissions.
package deploy

import "embed"

// The account definitions of a NATS server, from the directory nats.
var (
	//go:embed nats/system.conf
	System string
	//go:embed nats/nodes.conf
	Nodes string
	//go:embed nats/users.conf
	Users string
)

// Files holds the NATS configuration files, in the directory nats.
//
//go:embed nats/*.conf
var Files embed.FS
