package destination

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// enterOrder stores the entry of an order whose owner is an anonymous visitor.
func (r *rig) enterOrder(id string) {
	r.mu.Lock()
	seq, now := uint64(len(r.stream)+1), time.Now()
	stored, _ := newRecord("transitions.cart.order:"+id, seq, now, nil, fmt.Appendf(nil,
		`{"type":"entered","audience":"cart","key":"order:%s","scope":"order","anonymousId":"a","n":1,"position":"1-%d-0","at":%q,"cause":"event"}`,
		id, seq, now.Format(time.RFC3339Nano)))
	r.stream[seq], r.last[stored.subject] = stored, stored
	r.mu.Unlock()
	if r.filter.onArrival(stored) == "" {
		r.add(&delivery{record: stored, arrived: now})
	}
}

func TestTheRecipientIsReadBeforeEachAttempt(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := storedConfig(preset.Config{Audience: "cart", Mode: preset.Trigger, Require: "reachable", KnownOnly: true, Attempts: 20})
		r := newRig(t, cfg, preset.Limits{}, always(http.StatusServiceUnavailable))
		signedIn := &Recipient{UserID: "ann"}
		owners := map[usher.UserKey]*Recipient{"order:stays": signedIn, "order:withdraws": signedIn, "order:guest": {}, "order:behind": {Behind: true}}
		r.filter.recipient = func(_ context.Context, q RecipientRequest) (*Recipient, error) {
			r.mu.Lock()
			defer r.mu.Unlock()
			if owners[q.Key] == nil || !q.Entity || q.Require != "reachable" {
				return nil, errors.New("no response")
			}
			return owners[q.Key], nil
		}
		for _, id := range []string{"stays", "withdraws", "guest", "behind", "unread"} {
			r.enterOrder(id)
		}
		pass(10 * time.Second)
		r.mu.Lock()
		owners["order:withdraws"] = &Recipient{Skip: SkipNotRequiredMember}
		r.mu.Unlock()
		r.setResponse(always(http.StatusOK))
		pass(time.Hour)
		if _, delivered := r.seen(); !slices.Equal(delivered, []string{"order:stays entered"}) {
			t.Errorf("delivered %v", delivered)
		}
		r.mu.Lock()
		owners["order:behind"], owners["order:unread"] = signedIn, signedIn
		r.mu.Unlock()
		pass(time.Minute)
		want := map[Skip]uint64{SkipNotRequiredMember: 1, SkipAnonymous: 1}
		if _, delivered := r.seen(); len(delivered) != 3 || !maps.Equal(r.tally.snapshot().Skipped, want) {
			t.Errorf("delivered %v, and skipped %v", delivered, r.tally.snapshot().Skipped)
		}
	})
}

// A destination that is older than the entity must not take an order's exit for its owner's.
func TestAllAudiencesAreThoseOfUsers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newRig(t, storedConfig(preset.Config{}), preset.Limits{}, always(http.StatusOK))
		r.enterOrder("A")
		r.toggle("auth0:ann")
		pass(time.Second)
		if _, delivered := r.seen(); !slices.Equal(delivered, []string{"auth0:ann entered"}) {
			t.Errorf("delivered %v", delivered)
		}
	})
}
