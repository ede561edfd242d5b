package bus

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/internal/recordfile"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// scanBatchMax is the number of heads reported per batch.
	scanBatchMax = 250
	// scanBytesMax is the size of records from which a batch is reported. Live events wait while a batch's
	// states are evaluated.
	scanBytesMax = 64 << 10
	// scanMarker is a record that a scan writes before it reads: base64url
	// has no '=', so no key has this name.
	scanMarker = "=scan"
	// scanRoundsMax is how often a scan catches up with concurrent writes before it reports that it may have
	// missed keys.
	scanRoundsMax = 20
	// scanWaitMax bounds each increase of a scan's timeout.
	scanWaitMax = 10 * time.Minute
	// A shard of up to smallShard records is scanned during takeovers, which then need no read for a new key.
	smallShard = 1000
	// yieldMax bounds a copy's wait for takeovers. A longer one has a backlog, whose users load faster from the copy.
	yieldMax = 500 * time.Millisecond
)

// ScanSnapshots reports the head of every stored snapshot of p.
//
// It reads the local copy if there is one. Otherwise it stores a marker among the records, and reads until it
// reaches it. So it sees everything that a previous owner saved, even on a lagging replica.
//
// It finishes however slow the server is: it resumes after the last record received, and raises its timeout
// after an attempt without progress.
//
// At most GOMAXPROCS scans run at once. More would be no faster, and would delay the reading of the logs,
// which users wait for.
func (b *Bus) ScanSnapshots(p int, s partition.ScanSnapshots, each func(partition.SnapshotsScanned)) {
	b.ScanSnapshotsAfter(nil, p, s, each)
}

// ScanSnapshotsAfter is [Bus.ScanSnapshots], but a large scan waits until start, if it is not nil, is closed. A node
// closes it when live messages no longer wait for a takeover.
func (b *Bus) ScanSnapshotsAfter(start <-chan struct{}, p int, s partition.ScanSnapshots, each func(partition.SnapshotsScanned)) {
	b.local.beginScan(p, s.Scan <= 1) // an owner numbers its scans from 1
	b.start(func() {
		copied := b.prepareScan(p, start)
		select {
		case b.scanning <- struct{}{}:
			defer func() { <-b.scanning }()
		case <-b.ctx.Done():
			return
		}
		sc := &snapshotScan{bus: b, scan: s.Scan, records: s.Records, each: each}
		wait := b.cfg.RequestTimeout
		if copied != nil && b.eachCopied(p, copied, sc.add) == nil {
			each(partition.SnapshotsScanned{Scan: s.Scan, Heads: sc.heads, Done: true, All: true})
			return
		}
		for attempts := 1; ; attempts++ {
			before := sc.last
			sc.via = b.client.Resending(wait)
			err := sc.run(p)
			if err == nil || !b.awaitRetry(attempts, err, "scan the snapshots", "partition", p, "after", sc.last) {
				return
			}
			if sc.last == before && jsclient.IsTimeout(err) {
				wait += min(wait, scanWaitMax)
			}
		}
	})
}

// prepareScan returns p's local copy, or nil, once it has caught up and the takeovers have ended. A copy that is far
// behind lets them go first: their requests would queue behind its records, and it would be too late to serve them.
func (b *Bus) prepareScan(p int, start <-chan struct{}) *recordfile.File {
	if start == nil {
		return b.local.caughtUp(b.ctx, p)
	}
	state, err := b.client.StreamState(b.ctx, b.inst.Snapshots().Stream(p))
	if err != nil || state.Messages <= smallShard {
		return b.local.caughtUp(b.ctx, p)
	}
	if b.local.farBehind(p, state.Last) {
		resume := b.client.Yield()
		select {
		case <-start:
		case <-time.After(yieldMax):
		}
		resume()
	}
	copied := b.local.caughtUp(b.ctx, p)
	select {
	case <-start:
	case <-b.ctx.Done():
	}
	return copied
}

type snapshotScan struct {
	bus     *Bus
	scan    int
	records bool
	each    func(partition.SnapshotsScanned)
	via     *jsclient.Requester
	heads   []partition.SnapshotHead
	bytes   int    // of the records in heads
	marker  uint64 // its sequence; 0 until it is stored
	last    uint64 // sequence of the last record seen
}

// storeMarker stores the scan's marker. That of a shard's first partition lists the valid local copies of all nodes,
// so it keeps its content. If that fails, an empty marker lets the scan proceed, and those copies are read again.
func (s *snapshotScan) storeMarker(p int) error {
	layout := s.bus.inst.Snapshots()
	marker := layout.Prefix(p) + scanMarker
	if marker == copyMarker(layout, p) {
		ctx, cancel := context.WithTimeout(s.bus.ctx, s.bus.cfg.RequestTimeout)
		defer cancel()
		unchanged := func(tokens []string) ([]string, error) { return tokens, nil }
		if seq, err := s.bus.changeMarker(ctx, layout.Stream(p), marker, unchanged); err == nil {
			s.marker = seq
			return nil
		}
	}
	r, err := s.via.Store(s.bus.ctx, &nats.Msg{Subject: marker})
	if err == nil {
		s.marker = r.Seq
	}
	return err
}

func (s *snapshotScan) run(p int) error {
	stream, prefix := s.bus.inst.Snapshots().Stream(p), s.bus.inst.Snapshots().Prefix(p)
	if s.marker == 0 {
		if err := s.storeMarker(p); err != nil {
			return err
		}
	}
	cfg := jsclient.ConsumerConfig{StartSeq: s.last + 1, Filters: []string{prefix + "*"}, Via: s.via}
	if err := s.bus.client.Read(s.bus.ctx, stream, cfg, s.marker, s.record); err != nil {
		return err
	}
	all, err := s.catchUp(stream, cfg)
	if err != nil {
		return err
	}
	s.each(partition.SnapshotsScanned{Scan: s.scan, Heads: s.heads, Done: true, All: all})
	return nil
}

// catchUp reports whether every key has been seen. A record that is replaced during the scan moves to the
// end, perhaps beyond the marker. If at some instant no record follows the last one seen, every key's record
// preceded it and was seen.
func (s *snapshotScan) catchUp(stream string, cfg jsclient.ConsumerConfig) (all bool, err error) {
	for range scanRoundsMax {
		next, err := s.via.Get(s.bus.ctx, stream, jsclient.Query{Seq: s.last + 1, Next: cfg.Filters[0]})
		if err != nil || next == nil {
			return err == nil, err
		}
		state, err := s.via.StreamState(s.bus.ctx, stream)
		if err != nil {
			return false, err
		}
		s.marker, cfg.StartSeq = state.Last, s.last+1
		if err := s.bus.client.Read(s.bus.ctx, stream, cfg, s.marker, s.record); err != nil {
			return false, err
		}
	}
	return false, nil
}

// record handles one record, and ends the read at or beyond the marker.
func (s *snapshotScan) record(m *nats.Msg, meta jsclient.Metadata) error {
	s.last = meta.Seq
	if key, ok := s.keyOf(m); ok {
		s.add(key, m.Data)
	}
	if meta.Seq >= s.marker {
		return jsclient.ErrEnough
	}
	return nil
}

// keyOf returns the key of a message that is a snapshot.
func (s *snapshotScan) keyOf(m *nats.Msg) (membership.UserKey, bool) {
	name := m.Subject[strings.LastIndexByte(m.Subject, '.')+1:]
	if name == scanMarker || m.Header.Get(headerOperation) != "" {
		return "", false
	}
	key, err := subject.FromBucketKey(name)
	if err != nil {
		s.bus.log.Error("skipping a snapshot with an invalid key", "subject", m.Subject, "err", err)
	}
	return membership.UserKey(key), err == nil
}

// add adds a snapshot to the batch, and reports the batch once it is full. It does not retain data.
func (s *snapshotScan) add(key membership.UserKey, data []byte) {
	h, err := partition.DecodeSnapshotHead(data)
	h.Key, h.Unusable = key, err != nil
	if s.records && err == nil {
		h.Record = slices.Clone(data)
	}
	s.heads, s.bytes = append(s.heads, h), s.bytes+len(h.Record)
	if len(s.heads) == scanBatchMax || s.bytes >= scanBytesMax {
		s.each(partition.SnapshotsScanned{Scan: s.scan, Heads: s.heads})
		s.heads, s.bytes = make([]partition.SnapshotHead, 0, len(s.heads)), 0
	}
}
