package destination

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	// dropsTimeout bounds the counting for one plan.
	dropsTimeout = 10 * time.Second
	// dropsAtOnce is how many destinations are counted concurrently.
	dropsAtOnce = 8
)

// errEnough ends a scan.
var errEnough = errors.New("the rest is not needed")

// Drop is what a planned change drops of the transitions that wait for one destination.
type Drop struct {
	Destination string `json:"destination"`
	Pending     uint64 `json:"pending" doc:"Pending transitions that will not be sent."`
	DeadLetters uint64 `json:"deadLetters" doc:"Dead letters that no redrive will send."`
	Partial     bool   `json:"partial,omitempty" doc:"Counting failed or took too long, so there may be more."`
	Problem     string `json:"problem" doc:"The same as a sentence."`
	Remedy      string `json:"remedy"`
}

// Drops returns what a plan drops, for each destination that loses anything. Call it before the plan is stored.
// It needs an operator's permissions.
func Drops(ctx context.Context, conn *bus.Conn, plan *control.Plan) (drops []Drop) {
	edits := plan.Edits(catalog.Kind)
	if len(edits) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, dropsTimeout)
	defer cancel()
	s := NewService(conn, ServiceConfig{}) // its cache must not be that of the stored documents
	all, _ := parallel.Map(len(edits), dropsAtOnce, func(i int) (Drop, error) {
		drop := Drop{Destination: edits[i].Before.Name}
		err := s.countDrop(ctx, edits[i], &drop)
		drop.describe(edits[i], err)
		return drop, nil
	})
	for _, drop := range all {
		if drop.Pending+drop.DeadLetters > 0 || drop.Partial {
			drops = append(drops, drop)
		}
	}
	return drops
}

// describe puts the counts into words. They are partial after an error.
func (d *Drop) describe(edit control.Edit, err error) {
	change := "this edit of destination " + d.Destination
	d.Remedy = "to keep them, wait until they are delivered, or add a destination with another name"
	if edit.After == nil {
		change = "deleting destination " + d.Destination
		d.Remedy = "to keep them, wait until they are delivered, or pause it instead"
	}
	var counts []string
	if d.Pending > 0 {
		counts = append(counts, counted(d.Pending, "pending transition"))
	}
	if d.DeadLetters > 0 {
		counts = append(counts, counted(d.DeadLetters, "dead letter"))
	}
	d.Partial = err != nil
	switch {
	case !d.Partial:
		d.Problem = change + " drops " + strings.Join(counts, " and ")
	case len(counts) > 0:
		d.Problem = change + " drops at least " + strings.Join(counts, " and ")
	default:
		d.Problem = fmt.Sprintf("%s may drop pending transitions, which could not be counted: %v", change, err)
	}
}

func counted(n uint64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

func (s *Service) countDrop(ctx context.Context, edit control.Edit, drop *Drop) error {
	before, err := s.load(ctx, edit.Before)
	if err != nil {
		return err
	}
	var after *stored
	if edit.KeepsPosition() {
		if after, err = s.load(ctx, edit.After); err != nil {
			return err
		}
		if before.invalid != nil || after.invalid != nil {
			return nil //nolint:nilerr // without both documents, there is nothing to compare
		}
		if may, err := s.mayDrop(ctx, &before.Destination, &after.Destination); err != nil || !may {
			return err
		}
	}
	consumer, err := s.js.Consumer(ctx, subject.StreamTransitions, before.durable())
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	info := consumer.CachedInfo()
	if after == nil {
		deferred, failed := s.outcomeLog(info.Name).countDeferred(ctx, before.skipUntil())
		drop.Pending = info.NumPending + uint64(info.NumAckPending) + deferred.total()
		drop.DeadLetters, err = (&inspector{js: s.js}).deadLetters(ctx, info.Name)
		return errors.Join(err, failed)
	}
	c := &dropCounter{Service: s, info: info, before: before, after: after, drop: drop}
	c.began, _ = strconv.ParseUint(info.Config.Metadata[beganKey], 10, 64) // 0 if absent
	if err := c.countPending(ctx); err != nil {
		return err
	}
	return c.countDeadLetters(ctx)
}

// mayDrop reports whether an edit may skip transitions that the destination would have attempted. It spares the
// other edits a scan of the backlog.
func (s *Service) mayDrop(ctx context.Context, before, after *preset.Config) (bool, error) {
	narrows := before.Audience == usher.AllAudiences && after.Audience != usher.AllAudiences
	expiresSooner := after.MaxAge > 0 && (before.MaxAge == 0 || after.MaxAge < before.MaxAge)
	onlyKnown := after.KnownOnly && !before.KnownOnly
	endsRemovals := before.RemoveErased && !after.RemoveErased
	if narrows || expiresSooner || onlyKnown || endsRemovals || after.Mode != before.Mode {
		return true, nil
	}
	if before.Audience == after.Audience {
		return false, nil
	}
	// A destination of all audiences leaves out those of entities.
	last, err := streamReader(s.conn.NATS())(ctx, query{Last: subject.Transitions(string(before.Audience))})
	return last != nil && last.Scope != "", err
}

// dropCounter compares a destination's decisions before and after an edit that keeps its position.
type dropCounter struct {
	*Service
	info          *jetstream.ConsumerInfo
	began         uint64 // see beganKey
	before, after *stored
	drop          *Drop
}

// attempts reports whether a destination would attempt a transition, as far as that needs no look-up.
func (c *dropCounter) attempts(d *stored, r *record) bool {
	cfg := &d.Destination
	if r.isRemoval() && !cfg.RemoveErased {
		return false
	}
	if initial := r.seq <= c.began; initial && (cfg.Mode == preset.Trigger || r.Type == usher.Exited) {
		return false
	}
	f := filter{cfg: cfg, rule: d.rule, reach: d.reach}
	f.skipUntil.Store(d.skipUntil())
	return r.Audience != "" && f.onArrival(r) == "" // a summons has no audience
}

func (c *dropCounter) drops(r *record) bool {
	return c.attempts(c.before, r) && !c.attempts(c.after, r)
}

// countPending reads the transitions after the consumer's last contiguous acknowledgement.
func (c *dropCounter) countPending(ctx context.Context) error {
	info := c.info
	if info.NumPending == 0 && info.NumAckPending == 0 {
		return nil
	}
	var delivered []*record // to a node, which may have settled them
	count := func(r *record) {
		if r.seq <= info.Delivered.Stream {
			delivered = append(delivered, r)
		} else {
			c.drop.Pending++
		}
	}
	initial := make(map[string]*record) // by subject: an initial sync sends only the last transition of each
	err := c.eachPending(ctx, func(m *jetstream.RawStreamMsg) {
		r, _ := newRecord(m.Subject, m.Sequence, m.Time, m.Header, m.Data) // an unreadable one is never sent
		r.data = nil
		switch dropped := c.drops(r); {
		case r.seq <= c.began && dropped:
			initial[r.subject] = r
		case r.seq <= c.began:
			delete(initial, r.subject)
		case dropped:
			count(r)
		}
	})
	for _, r := range initial {
		count(r)
	}
	if err != nil {
		return err
	}
	settled, err := c.outcomeLog(info.Name).find(ctx, delivered)
	if err == nil {
		c.drop.Pending += uint64(min(len(delivered)-len(settled), info.NumAckPending))
	}
	return err
}

// eachPending visits the consumer's backlog, one filter after the other. With several at once, the server would ignore
// the indexes of some files.
func (c *dropCounter) eachPending(ctx context.Context, visit func(*jetstream.RawStreamMsg)) error {
	after := c.info.AckFloor.Stream
	if c.info.NumAckPending == 0 {
		after = c.info.Delivered.Stream
	}
	for _, filter := range backlog.Filters(&c.info.Config) {
		backlog.PrepareScan(ctx, c.conn.NATS(), filter, after+1)
		scan := bus.Range{Filters: []string{filter}, After: after}
		err := c.conn.Scan(ctx, subject.StreamTransitions, scan, func(m *jetstream.RawStreamMsg) error {
			if m.Time.After(c.info.TimeStamp) {
				return errEnough
			}
			visit(m)
			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			return err
		}
	}
	return nil
}

// countDeadLetters reads the advisories after the last contiguous one that a redrive or a discard has acknowledged.
func (c *dropCounter) countDeadLetters(ctx context.Context) error {
	next := uint64(1)
	consumer, err := c.js.Consumer(ctx, subject.StreamParked, c.info.Name)
	if err == nil {
		next = consumer.CachedInfo().AckFloor.Stream + 1
	} else if !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return err
	}
	var dropped []*record
	nc := c.conn.NATS()
	terminated := subject.ParkedBy(c.info.Name)[0] // a destination's consumer has no limit of deliveries
	for {
		m, err := leader.Get(ctx, nc, subject.StreamParked, query{Seq: next, Next: terminated})
		if err != nil {
			return err
		}
		if m == nil {
			break
		}
		next = m.Seq + 1
		var letter deadLetter
		if err := json.Unmarshal(m.Data, &letter); err != nil {
			return fmt.Errorf("decode a dead letter: %w", err)
		}
		r, err := streamReader(nc)(ctx, query{Seq: letter.Seq})
		if err != nil {
			return err
		}
		if r != nil && c.drops(r) {
			r.data = nil
			dropped = append(dropped, r)
			c.drop.DeadLetters++
		}
	}
	outcomes, err := c.outcomeLog(c.info.Name).find(ctx, dropped)
	for _, e := range outcomes {
		if e.Outcome != OutcomeFailed { // a redrive has settled it
			c.drop.DeadLetters--
		}
	}
	return err
}
