//go:build !unix

package feed

import "net"

// isClosed cannot tell here: a heartbeat that fails does.
func isClosed(net.Conn) bool { return false }
