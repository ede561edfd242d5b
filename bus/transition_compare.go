package bus

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/records"
	"github.com/usher-audiences/usher/rules/membership"
)

// comparisonQueue holds the comparisons that wait for a read of the membership records. No filter selects one
// partition's records, so all waiting comparisons share one read.
type comparisonQueue struct {
	mu      sync.Mutex
	waiting []*comparison
	reading bool
}

type comparison struct {
	p       int
	scan    int
	details bool
	each    func(partition.RegistersCompared)
	compare *partition.Comparison
	found   []partition.Disagreement
}

// comparedMax is the number of keys reported per batch.
const comparedMax = 1000

// CompareRegisters reports the keys of p whose snapshots and membership records disagree.
func (b *Bus) CompareRegisters(p int, c partition.CompareRegisters, each func(partition.RegistersCompared)) {
	b.comparisons.mu.Lock()
	defer b.comparisons.mu.Unlock()
	b.comparisons.waiting = append(b.comparisons.waiting, &comparison{p: p, scan: c.Scan, details: c.Details, each: each})
	if !b.comparisons.reading {
		b.comparisons.reading = true
		b.start(b.compareWaiting)
	}
}

// compareWaiting runs batches until the queue is empty.
func (b *Bus) compareWaiting() {
	b.comparisons.mu.Lock()
	defer b.comparisons.mu.Unlock()
	batch := b.comparisons.waiting
	b.comparisons.waiting = nil
	b.comparisons.reading = len(batch) > 0
	if len(batch) > 0 {
		b.retryInBackground("compare memberships with snapshots", func(context.Context) error { return b.compareAll(batch) }, b.compareWaiting)
	}
}

// compareAll reads the membership records once, and then each partition's snapshots.
func (b *Bus) compareAll(batch []*comparison) error {
	byPartition := make(map[int][]*comparison)
	for _, c := range batch {
		c.compare = partition.NewComparison()
		byPartition[c.p] = append(byPartition[c.p], c)
	}
	state, err := b.client.StreamState(b.ctx, subject.StreamTransitions)
	if err != nil {
		return err
	}
	// Earlier messages are read too. The server would store no transition while it looks for each subject's last
	// one, which takes over a second for 250,000 records.
	cfg := jsclient.ConsumerConfig{}
	err = b.client.Read(b.ctx, subject.StreamTransitions, cfg, state.Last, func(m *nats.Msg, meta jsclient.Metadata) error {
		key, token, ok := parseRegisterSubject(m.Subject)
		if !ok {
			return nil
		}
		for _, c := range byPartition[subject.Partition(token, b.inst.Partitions)] {
			last := partition.Register{Kind: kindOf(m.Data), Sequence: meta.Seq}
			if c.details && last.Kind == membership.Entered {
				last.Details = records.PackJSON(m.Data, meta.Time/int64(time.Millisecond))
			}
			c.compare.Message(key, last)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the membership records: %w", err)
	}
	for _, c := range batch {
		if err := b.compareSnapshots(c); err != nil {
			return fmt.Errorf("read the snapshots of partition %d: %w", c.p, err)
		}
		c.found = c.compare.Found() // it frees the partition's records
	}
	for _, c := range batch {
		found := c.found
		for ; len(found) > comparedMax; found = found[comparedMax:] {
			c.each(partition.RegistersCompared{Scan: c.scan, Found: found[:comparedMax]})
		}
		c.each(partition.RegistersCompared{Scan: c.scan, Found: found, Missing: c.compare.Missing(), Done: true})
	}
	return nil
}

// compareSnapshots reads a partition's snapshots. The main record suffices for a snapshot in parts.
func (b *Bus) compareSnapshots(c *comparison) error {
	b.local.beginScan(c.p, false)
	if file := b.local.caughtUp(b.ctx, c.p); file != nil {
		return b.eachCopied(c.p, file, c.compare.Snapshot)
	}
	stream := b.inst.Snapshots().Stream(c.p)
	state, err := b.client.StreamState(b.ctx, stream)
	if err != nil {
		return err
	}
	cfg := jsclient.ConsumerConfig{Filters: []string{b.inst.Snapshots().Prefix(c.p) + "*"}}
	return b.client.Read(b.ctx, stream, cfg, state.Last, func(m *nats.Msg, _ jsclient.Metadata) error {
		if key, ok := b.inst.Snapshots().Key(m.Subject); ok && m.Header.Get(headerOperation) == "" {
			c.compare.Snapshot(membership.UserKey(key), m.Data)
		}
		return nil
	})
}

// parseRegisterSubject parses the subject of a membership record.
func parseRegisterSubject(s string) (partition.RegisterKey, subject.Token, bool) {
	audience, token, ok := subject.ParseTransition(s)
	if !ok {
		return partition.RegisterKey{}, "", false
	}
	key, err := subject.Decode(token)
	return partition.RegisterKey{
		Audience: membership.AudienceKey(strings.Clone(audience)), Key: membership.UserKey(strings.Clone(key)),
		Shadow: strings.HasPrefix(s, strings.TrimSuffix(subject.ShadowAll, ">")),
	}, token, err == nil
}

// kindOf returns the kind of a stored transition. Every start of an embedded server calls it for each
// membership record, so it decodes only those that do not begin as Usher's do.
func kindOf(data []byte) membership.TransitionKind {
	for _, kind := range [...]membership.TransitionKind{membership.Entered, membership.Exited} {
		if name, ok := leadingType(data); ok && string(name) == kind.String() && json.Valid(data) {
			return kind
		}
	}
	var t membership.Published
	if json.Unmarshal(data, &t) != nil {
		return membership.NoTransition
	}
	return t.Kind
}

// leadingType returns the type of a stored transition without decoding it, if that is the first field and has no escapes.
func leadingType(data []byte) (name []byte, ok bool) {
	rest, ok := bytes.CutPrefix(data, []byte(`{"type":"`))
	if !ok {
		return nil, false
	}
	name, _, ok = bytes.Cut(rest, []byte(`"`))
	return name, ok && bytes.IndexByte(name, '\\') < 0
}
