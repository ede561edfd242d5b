package testserver

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/testutil"
)

// KeepBaseLevel makes a new installation like one that 0.8.0 has created, so that it has level 22 until it is
// finalized. Call it before the first node starts, and before the first definition is stored.
func KeepBaseLevel(tb testing.TB, nc *nats.Conn) {
	tb.Helper()
	_, err := nc.Request("$KV.usher_definitions.head", []byte(`{"revision":0,"evaluation":22}`), testutil.Timeout)
	testutil.Must(tb, err)
}
