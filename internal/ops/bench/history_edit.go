package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// Moments are the seconds from the start of an edit's command until each of its effects.
type Moments struct {
	Live       float64 `json:"live"`       // every log has the change
	LastMember float64 `json:"lastMember"` // the last entry or exit has arrived
	Complete   float64 `json:"complete"`   // every stored user has the change
	// Members is the number of entries or exits.
	Members int `json:"members"`
}

// rare is an audience whose condition counts events of most visitors, but which under 1% of them enter.
const rare = "rare"

func rareAudience() string { return viewers(rare, 65, "count: 8, within: 7d") }

func (in *installation) addRare(row *Row) error {
	return in.observeEdit(row, rare, "apply", in.definitions(rareAudience()))
}

func (in *installation) deleteRare(row *Row) error {
	return in.observeEdit(row, rare, "delete", rare, "--yes", "--wait", "1h")
}

// withRare runs work once the rare audience exists.
func (in *installation) withRare(work func() error) error {
	add := func() error { return in.operate("apply", "--count=false", in.definitions(rareAudience())) }
	return inOrder(add, in.settle, work)
}

// observeEdit is [installation.edit] that also records the moments of a change that moves an audience's members.
func (in *installation) observeEdit(row *Row, audience string, args ...string) error {
	before, err := node.Status(in.ctx, in.operator)
	if err != nil {
		return err
	}
	w := editWatch{began: time.Now()}
	sub, err := in.operator.Subscribe(transitionsOf(audience), w.onTransition)
	if err != nil {
		return err
	}
	defer func() { _ = sub.Unsubscribe() }() // fails only if the connection is closed

	ctx, stop := context.WithCancel(in.ctx)
	defer stop()
	followed := make(chan error, 1)
	go func() { followed <- w.follow(ctx, in.operator, before.Applied()+1) }()
	if err := in.edit(row, args...); err != nil {
		return err
	}
	if err := errors.Join(in.awaitStatus(applied), <-followed); err != nil {
		return err
	}
	row.Moments = w.result()
	if row.Moments.Members == 0 {
		return fmt.Errorf("%w: the edit moved no member of %s", errInvalid, audience)
	}
	return nil
}

// editWatch records the moments of one edit.
type editWatch struct {
	began time.Time

	mu      sync.Mutex
	moments Moments
}

func (w *editWatch) onTransition(*nats.Msg) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.moments.Members++
	w.moments.LastMember = time.Since(w.began).Seconds()
}

// follow polls the status until a revision is applied.
func (w *editWatch) follow(ctx context.Context, nc *nats.Conn, revision uint64) error {
	for {
		s, err := node.Status(ctx, nc)
		if err == nil && w.onStatus(s, revision) {
			return nil
		}
		if err := retry.Sleep(ctx, sampleInterval); err != nil {
			return err
		}
	}
}

// onStatus reports whether the edit is complete.
func (w *editWatch) onStatus(s *node.ClusterStatus, revision uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Since(w.began).Seconds()
	if w.moments.Live == 0 && s.InForce(revision) {
		w.moments.Live = now
	}
	w.moments.Complete = now
	return s.Applied() >= revision
}

func (w *editWatch) result() Moments {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.moments
}
