package deploy

import "embed"

// Files holds the NATS configuration files, in the directory nats.
//
//go:embed nats/*.conf
var Files embed.FS
