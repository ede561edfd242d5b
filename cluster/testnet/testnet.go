// Package testnet finds free local addresses for test servers.
package testnet

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// FreeAddress returns an unused loopback address. Its port is below the ephemeral range, so that it stays
// free while a server is down.
func FreeAddress(t testing.TB) string {
	t.Helper()
	const first, last, triesMax = 12000, 31000, 1000
	for range triesMax {
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(first+rand.IntN(last-first)))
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
