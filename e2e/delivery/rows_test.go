package delivery

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/bulk/importer"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/internal/source/traitsync"
	"github.com/usher-audiences/usher/internal/testutil"
)

// catalogShop is a site whose model of products comes from a CSV file. Its trigger offer reads the audience offer.
type catalogShop struct {
	*site
	dir  string
	mail *receiver
}

// openShop deploys the model, its sync, the audience and its trigger at once. The file does not exist yet.
func openShop(t *testing.T, offer string) *catalogShop {
	t.Helper()
	s := &catalogShop{dir: t.TempDir(), mail: receive(t, always(http.StatusOK))}
	sources := new(traitsync.Catalog)
	testutil.Must(t, sources.AddDirectory("exports="+s.dir))
	s.site = start(t, func(c *node.Config) { c.Kinds, c.SyncEngine = kinds(), sources })
	s.applyActive(`- {model: product, id: product_id}
- {sync: products, model: product, directory: exports, path: products.csv, key: id, types: {in_stock: boolean}, every: 1h}
- {audience: offer, %s}
- {destination: offer, audience: offer, mode: trigger, url: %q}`, offer, s.mail.URL)
	s.until("the first run has failed", func() bool {
		status, err := s.node.Syncs().Status(t.Context(), "products")
		return err == nil && status.State == syncs.StateFailed
	})
	return s
}

// export writes the file, and requests a run.
func (s *catalogShop) export(rows ...string) *syncs.Ticket {
	s.Helper()
	text := "id,brand,in_stock\n" + strings.Join(rows, "\n")
	testutil.Must(s, os.WriteFile(filepath.Join(s.dir, "products.csv"), []byte(text), 0o600))
	ticket, err := s.node.Syncs().Request(s.Context(), control.Actor{}, "products", syncs.RunOptions{})
	testutil.Must(s, err)
	return ticket
}

func (s *catalogShop) awaitRun(ticket *syncs.Ticket) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), testutil.Timeout)
	defer cancel()
	run, err := s.node.Syncs().Await(ctx, ticket)
	testutil.Must(s, err)
	if run.Error != "" {
		s.Fatalf("the run failed: %s", run.Error)
	}
}

func (s *catalogShop) act(user, event, product string) {
	s.Helper()
	testutil.Must(s, s.client.PublishAsync(s.Context(), usher.Event{Event: event, UserID: user, Properties: map[string]any{"product_id": product}}))
	testutil.Must(s, s.client.Flush(s.Context()))
}

// awaitHeld waits until some entries have been pending for a second from now on, and returns the trigger's status.
func (s *catalogShop) awaitHeld(entries uint64) destination.Status {
	s.Helper()
	held := s.await("offer", func(status *destination.Status) bool { return status.Pending == entries })
	return s.await("offer", func(status *destination.Status) bool {
		return status.Pending == entries && status.LagSeconds > held.LagSeconds+1
	})
}

// wantOffers waits until the trigger has settled all transitions, and compares the recipients.
func (s *catalogShop) wantOffers(want ...string) {
	s.Helper()
	s.await("offer", func(status *destination.Status) bool {
		return status.Pending == 0 && status.Delivered >= uint64(len(want))
	})
	var got []string
	for _, c := range s.mail.calls() {
		got = append(got, c.Key)
	}
	if !slices.Equal(got, want) {
		s.Fatalf("got offers for %q, want %q", got, want)
	}
}

// importOrder imports a user's order of a month ago.
func (s *catalogShop) importOrder(user, product string) (*importer.Report, error) {
	const format = `{"userId":%q,"event":"Ordered","timestamp":%q,"properties":{"product_id":%q}}`
	line := fmt.Appendf(nil, format, user, time.Now().AddDate(0, -1, 0).Format(time.RFC3339), product)
	events := func(_ context.Context, visit func(string, []byte, error) error) error { return visit("", line, nil) }
	return importer.Run(s.Context(), s.control, &importer.Config{Events: events})
}

func TestFirstDeploySendsToNoBuyer(t *testing.T) {
	t.Parallel()
	s := openShop(t, "when: {all: [{event: Viewed, within: 1d}, {not: {event: Ordered, where: {product_id.brand: Acme}, within: 90d}}]}")
	s.act("buyer", "Ordered", "boot")
	s.act("other", "Ordered", "hat")
	s.track("Viewed", "buyer", "other")
	if wait := s.awaitHeld(2).Awaits; wait == nil || wait.Sync != "products" {
		t.Errorf("got the wait %+v, want one for the sync products", wait)
	}
	_, err := s.importOrder("former", "boot")
	if refusal, refused := errors.AsType[*importer.Refusal](err); !refused || refusal.Code != "unlisted_column" {
		t.Errorf("an import before the load: got %v, want the refusal unlisted_column", err)
	}

	release := s.holdNextBackfill()
	ticket := s.export("boot,Acme,true", "hat,Zed,true")
	s.await("offer", func(status *destination.Status) bool { return status.Awaits == nil })
	s.awaitHeld(2) // the load is stored, but not live
	release()
	s.awaitRun(ticket)
	s.wantOffers("other")

	report, err := s.importOrder("former", "boot")
	testutil.Must(t, err)
	if matched := report.Check.Conditions[0].Matched; matched != 1 || len(report.Warnings) > 1 {
		t.Errorf("an import after the load: got %d matches and the warnings %v, want 1 and only ends_early", matched, report.Warnings)
	}
	s.track("Viewed", "former")
	s.track("Viewed", "new")
	s.wantOffers("other", "new")
}

func TestRestockSendsOnceAndAStaleSyncHoldsIt(t *testing.T) {
	t.Parallel()
	s := openShop(t, "when: {model: product, id: {last: product_id, of: Wished, within: 1d}, where: {in_stock: true}}, "+
		"max_entries: {count: 1, within: 30d, new_entries_only: true}")
	s.awaitRun(s.export("boot,Acme,false"))
	s.act("ann", "Wished", "boot")
	s.until("ann's wish is evaluated", func() bool {
		user, err := node.Inspect(t.Context(), s.client.Conn(), "ann")
		return err == nil && user.Seq > 0
	})
	for _, inStock := range []string{"true", "false", "true"} {
		s.awaitRun(s.export("boot,Acme," + inStock))
		s.wantOffers("ann")
	}

	s.backdateLastSuccess(2 * time.Hour)
	s.await("offer", func(status *destination.Status) bool {
		return status.Awaits != nil && !status.Awaits.StaleSince.IsZero()
	})
	s.act("bob", "Wished", "boot")
	s.awaitHeld(1)
	s.awaitRun(s.export("boot,Acme,true"))
	s.wantOffers("ann", "bob")
}

// backdateLastSuccess makes the sync's record say that it has been failing for some time.
func (s *catalogShop) backdateLastSuccess(age time.Duration) {
	s.Helper()
	records := s.node.Conn().Records("sync-run")
	var fields map[string]any
	stored, err := records.GetJSON(s.Context(), "products", &fields)
	testutil.Must(s, err)
	fields["lastSuccess"] = time.Now().Add(-age)
	_, err = records.SwapJSON(s.Context(), "products", fields, stored.Revision)
	testutil.Must(s, err)
}
