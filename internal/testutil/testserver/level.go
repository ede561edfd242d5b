package testserver

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
)

// KeepBaseLevel makes a new installation like one that 0.8.0 has created, so that it has level 22 until it is
// finalized. Call it before the first node starts, and before the first definition is stored.
func KeepBaseLevel(tb testing.TB, nc *nats.Conn) {
	tb.Helper()
	storeHead(tb, nc, fmt.Sprintf(`{"revision":0,"evaluation":%d}`, level.Base))
}

// KeepPreviousLevel is [KeepBaseLevel] for an installation that the last release has created. Test new gates with it.
func KeepPreviousLevel(tb testing.TB, nc *nats.Conn) {
	tb.Helper()
	storeHead(tb, nc, fmt.Sprintf(`{"revision":0,"initial":%d,"evaluation":%[1]d}`, level.Previous))
}

func storeHead(tb testing.TB, nc *nats.Conn, record string) {
	tb.Helper()
	_, err := nc.Request("$KV.usher_definitions.head", []byte(record), testutil.Timeout)
	testutil.Must(tb, err)
}
