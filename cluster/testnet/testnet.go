// Package testnet finds free local addresses for test servers.
package testnet

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// FreeAddress returns an unused loopback address for TCP. It stays free while its server is down: the port is below
// the ephemeral range, and no other call returns it until the test ends, in any process.
func FreeAddress(t testing.TB) string {
	t.Helper()
	const first, last, triesMax = 12000, 31000, 1000
	for range triesMax {
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(first+rand.IntN(last-first)))
		reservation, err := net.ListenPacket("udp", address) // a lock that leaves the TCP port free
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = reservation.Close() }) // nothing was sent
		if l, err := net.Listen("tcp", address); err == nil {
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			return address
		}
	}
	t.Fatal("no port is free")
	return ""
}
