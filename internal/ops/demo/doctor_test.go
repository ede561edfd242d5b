package demo

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/node/nodeconfig"
	"github.com/usher-audiences/usher/internal/report/doctor"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
)

// TestShopHasNoFindings examines the demo's documents and two minutes of its traffic. The node runs no destination.
func TestShopHasNoFindings(t *testing.T) {
	t.Parallel()
	documents, err := parseDocuments("http://127.0.0.1:1")
	testutil.Must(t, err)
	exports, sources := filepath.Join(t.TempDir(), "exports"), new(traitsync.Catalog)
	testutil.Must(t, exportTables(exports))
	testutil.Must(t, sources.AddDirectory("shop="+exports))
	n := testnode.Start(t, node.Config{Kinds: nodeconfig.Kinds(), Documents: documents, SyncEngine: sources})
	backOffice := &stockRoom{exports: exports, syncs: n.Syncs(), soldOut: make(map[string]bool)}
	_, err = backOffice.change(t.Context(), "boom", false)
	testutil.Must(t, err)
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
	if len(findings) != 3 {
		t.Errorf("got %+v, want one finding each about the definitions, the events and the models", findings)
	}
}
