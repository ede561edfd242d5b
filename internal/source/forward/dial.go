package forward

import (
	"errors"
	"net"
	"syscall"

	"github.com/nats-io/nats.go"
)

// ConnOptions returns the options for both connections of a forwarder. They keep its messages from arriving long
// after a successor's: the client buffers none during an outage, and closing a socket discards those that it still has.
func ConnOptions() []nats.Option {
	discardOnClose := func(_, _ string, socket syscall.RawConn) error {
		var failed error
		err := socket.Control(func(fd uintptr) { failed = disableLinger(syscall.SetsockoptLinger, fd) })
		return errors.Join(err, failed)
	}
	return []nats.Option{nats.ReconnectBufSize(-1), nats.Dialer(&net.Dialer{Timeout: requestTimeout, Control: discardOnClose})}
}

// disableLinger is generic, because the type of a socket differs between Unix and Windows.
func disableLinger[Socket ~int | ~uintptr](set func(Socket, int, int, *syscall.Linger) error, fd uintptr) error {
	return set(Socket(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
}
