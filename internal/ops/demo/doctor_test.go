package demo

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/node/nodeconfig"
	"github.com/usher-audiences/usher/internal/report/doctor"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

// TestShopHasNoFindings examines the demo's documents and two minutes of its traffic. The node runs no destination.
func TestShopHasNoFindings(t *testing.T) {
	t.Parallel()
	documents, err := parseDocuments("http://127.0.0.1:1")
	testutil.Must(t, err)
	n := testnode.Start(t, node.Config{Kinds: nodeconfig.Kinds(), Documents: documents})
	client, err := usher.FromConn(n.Conn().NATS())
	testutil.Must(t, err)
	defer client.Close()
	for _, a := range slices.DeleteFunc(play(1, 2*time.Minute), func(a Action) bool { return a.Traits != nil }) {
		testutil.Must(t, client.Publish(t.Context(), a.Event))
	}
	findings := doctor.NewSite(n.Control()).Examine(t.Context())
	for _, f := range findings {
		if f.Severity != bus.Fine || strings.Contains(f.Found, "the latest 0 events") {
			t.Errorf("got %+v, want a check that has read events and is fine", f)
		}
	}
	if len(findings) != 2 {
		t.Errorf("got %+v, want one finding about the definitions and one about the events", findings)
	}
}
