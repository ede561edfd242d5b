package actors

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/partition"
)

// TestUserStateRetainsNoMessage checks that a user's state does not keep an event's body alive.
func TestUserStateRetainsNoMessage(t *testing.T) {
	const users, size = 1000, 30_000
	h := &manualBus{testBus: newTestBus(t, 1, benchAudiences)}
	n, err := Start(t.Context(), config(h, 1))
	if err != nil {
		t.Fatal(err)
	}
	defer crashed(t, n)
	await(t, n, func(s PartitionStatus) bool { return s.Revision == 1 })
	before := heap()
	for i := range users {
		h.send(partition.EventMessage, fmt.Appendf(nil, `{"type":"identify","userId":"user-%d","messageId":"m-%d","traits":{"name":"n-%d"},"context":{"note":%q}}`,
			i, i, i, strings.Repeat("x", size)))
	}
	await(t, n, func(s PartitionStatus) bool { return s.Sessions == users && s.Seq == h.at && s.Unacknowledged == 0 })
	if kept := (heap() - before) / users; kept > size/3 {
		t.Errorf("%d bytes are kept of each user, whose events had %d", kept, size)
	}
}
