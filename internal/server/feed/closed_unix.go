//go:build unix

package feed

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"
)

// isClosed reports, without blocking, whether the peer has closed a connection. It discards any input, since
// the browser sends nothing after its request.
func isClosed(c net.Conn) bool {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn() // the TLS layer no longer reads from it
	}
	of, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := of.SyscallConn()
	if err != nil {
		return true
	}
	var ignored [512]byte
	n := 0
	ended := raw.Read(func(fd uintptr) bool {
		n, err = syscall.Read(int(fd), ignored[:])
		return true
	})
	if ended != nil {
		return true
	}
	if err != nil {
		return !errors.Is(err, syscall.EAGAIN) && !errors.Is(err, syscall.EINTR)
	}
	return n == 0
}
