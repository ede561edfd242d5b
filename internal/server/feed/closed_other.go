//go:build !unix

package feed

import "net"

// isClosed cannot detect a closed connection on this system. A failed heartbeat does.
func isClosed(net.Conn) bool { return false }
