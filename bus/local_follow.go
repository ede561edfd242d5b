package bus

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/internal/recordfile"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/snapshotparts"
)

// A file's commit has a cursor, up to which it has read the stream, and a random token. The token is stored
// in the stream after everything that the file has seen, in a marker that lists the tokens of all copies. So a
// file is valid exactly while the marker lists its token: a stream that lost its tail, was restored or was
// recreated lacks it, and so does the marker that a rolled-back or truncated file finds. Storing an empty
// marker discards the shard's copies on all nodes, also on stopped ones.

const (
	// tokensMax bounds a marker. The oldest tokens, usually of nodes that are gone, drop out.
	tokensMax = 256
	// A copy compares itself with its stream every lagCheckEvery. It catches up when it is followLag messages
	// behind, or any for followEvery.
	lagCheckEvery = 5 * time.Second
	followLag     = 1000
	followEvery   = time.Minute
	// ownMax bounds the sequences in localShard.own.
	ownMax = 1 << 20
	// commitWait is how long a stopping node waits to store the token of its last commit.
	commitWait = time.Second
)

var (
	errCopyPaused = errors.New("the disk has failed")
	errDiverged   = errors.New("the stream no longer has what was copied")
)

// localShard follows one stream for the copies of its partitions. Its consumer has no filter, for which the
// server would walk all subjects.
type localShard struct {
	*localCopy
	stream, marker string
	members        []*localPartition

	round   sync.Mutex    // held while it catches up
	highest atomic.Uint64 // the highest sequence that was acknowledged; written under mu

	comparedAt time.Time // only due uses it

	mu          sync.Mutex
	own         []uint64 // sequences of this node's writes that the open files need not read
	reconnects  uint64   // of the connection, when the files were opened
	end         uint64   // the marker's sequence after the last round
	endedAt     time.Time
	pausedUntil time.Time
}

// follower is an open file during one round.
type follower struct {
	*localPartition
	opened *recordfile.File
	scan   int    // localPartition.scans when the round began
	expiry expiry // that the file has yet to apply, or zero
}

// copyMarker returns the subject of the marker in p's shard. It is the scan marker of the shard's first
// partition, which every reader of the stream skips.
func copyMarker(layout subject.SnapshotLayout, p int) string {
	return layout.Prefix(layout.Shard(p)) + scanMarker
}

// DiscardLocalCopies makes every node discard its local copy, because a restored stream reuses sequences.
func (r *Restoration) DiscardLocalCopies(ctx context.Context) error {
	return r.retry(ctx, "discard the nodes' local copies", func() error {
		inst, _, err := r.conn.readInstallation(ctx)
		layout := inst.Snapshots()
		for shard := 0; shard < len(layout.Streams()) && err == nil; shard++ {
			var m *jsclient.Message
			m, err = r.conn.client.Get(ctx, layout.Stream(shard), jsclient.Query{Last: copyMarker(layout, shard)})
			if m != nil && len(m.Data) > 0 {
				err = r.conn.storeWithRetry(ctx, &nats.Msg{Subject: copyMarker(layout, shard)})
			}
		}
		return err
	})
}

// acknowledged notes a write's sequence. One that is not above the highest from before the write shows that
// the stream has lost its tail.
func (s *localShard) acknowledged(seq, before uint64) {
	if seq <= before {
		s.discardAll()
	}
	if seq <= before || seq > s.highest.Load() {
		s.highest.Store(seq)
	}
}

func (s *localShard) discardAll() {
	for _, pc := range s.members {
		pc.discard()
	}
}

// noteOwn saves reading a write back. Only a single server's loss of data is sure to show as a reconnection.
func (s *localShard) noteOwn(seq uint64) {
	if len(s.own) < ownMax && !s.bus.clustered.Load() {
		s.own = append(s.own, seq)
	}
}

// skipOwn returns the end of this node's uninterrupted writes after a sequence, at most last.
func (s *localShard) skipOwn(after, last uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reconnects != s.bus.nc.Stats().Reconnects {
		return after
	}
	slices.Sort(s.own)
	for _, seq := range s.own {
		if seq == after+1 && seq <= last {
			after++
		}
	}
	return after
}

// close waits for a round in progress, and closes the files.
func (s *localShard) close() {
	s.round.Lock()
	defer s.round.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pc := range s.members {
		pc.closeFile()
	}
}

// due reports whether the shard should catch up in the background.
func (s *localShard) due(ctx context.Context) bool {
	s.mu.Lock()
	wanted := slices.ContainsFunc(s.members, (*localPartition).wanted) && time.Now().After(s.pausedUntil)
	unusable := slices.ContainsFunc(s.members, func(pc *localPartition) bool { return pc.wanted() && (!pc.current || pc.file.Err() != nil) })
	end, endedAt := s.end, s.endedAt
	s.mu.Unlock()
	if !wanted || unusable || time.Since(s.comparedAt) < lagCheckEvery {
		return wanted && unusable
	}
	s.comparedAt = time.Now()
	state, err := s.bus.client.StreamState(ctx, s.stream)
	if err != nil {
		return false
	}
	rewound := state.Last < end
	farBehind := state.Last >= end+followLag
	longBehind := state.Last > end && time.Since(endedAt) > followEvery
	return rewound || farBehind || longBehind
}

// catchUp brings the shard's wanted copies up to date. It does nothing if a round that it waited for has made
// the given copy current.
func (s *localShard) catchUp(ctx context.Context, pc *localPartition) error {
	s.round.Lock()
	defer s.round.Unlock()
	s.mu.Lock()
	done := pc != nil && pc.current && pc.file.Err() == nil
	s.mu.Unlock()
	if done || ctx.Err() != nil {
		return ctx.Err()
	}
	select {
	case s.following <- struct{}{}:
		defer func() { <-s.following }()
	case <-ctx.Done():
		return ctx.Err()
	}
	err := s.runRound(ctx)
	if errors.Is(err, errDiverged) {
		s.mu.Lock()
		s.discardAll()
		s.mu.Unlock()
	}
	return err
}

// runRound stores the marker, reads up to it, and commits. The first marker has a token of its own, so that
// the second detects a loss in between.
func (s *localShard) runRound(ctx context.Context) error {
	state, err := s.bus.client.StreamState(ctx, s.stream)
	if err != nil {
		return err
	}
	var all []follower
	begun := newToken(state.Last) // for new files, which can miss only the replacements after this
	cursor, err := s.updateMarker(ctx, func(tokens []string) (_ []string, err error) {
		all, err = s.openFiles(ctx, tokens)
		return append(tokens, begun), err
	})
	if err != nil {
		return err
	}
	after, replaced := cursor, []string{begun}
	for _, f := range all {
		last := f.opened.Last()
		after, replaced = min(after, last.Seq), append(replaced, last.Token)
	}
	complete, err := s.readAll(ctx, all, after, cursor)
	if err != nil {
		return err
	}
	end, err := s.commit(ctx, all, cursor, replaced)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.own = slices.DeleteFunc(s.own, func(seq uint64) bool { return seq <= cursor })
	s.end, s.endedAt = end, time.Now()
	for _, f := range all {
		f.checkFile()
		if complete && f.file == f.opened && f.scans == f.scan {
			f.current, f.serving = true, true
		}
	}
	return nil
}

// commit commits the files with a new token, which replaces others in the marker. Those must still be
// there, and the new one takes the place of the first, before any later expiry. It returns the marker's sequence.
func (s *localShard) commit(ctx context.Context, all []follower, cursor uint64, replaced []string) (uint64, error) {
	token := newToken(cursor)
	for _, f := range all {
		f.listing.Lock()
		if f.expiry.seq > 0 {
			f.opened.Delete(f.expiry.covers)
		}
		f.opened.Compact()
		f.opened.Commit(recordfile.Commit{Seq: cursor, Token: token})
		f.listing.Unlock()
	}
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(commitWait, cancel) })()
	return s.updateMarker(lasting, func(tokens []string) ([]string, error) {
		gone := func(t string) bool { return t != "" && !slices.Contains(tokens, t) }
		if !slices.ContainsFunc(replaced, gone) {
			tokens[slices.Index(tokens, replaced[0])] = token
		} else if !slices.Contains(tokens, token) { // a refusal may answer a repeated request
			return nil, errDiverged
		}
		return slices.DeleteFunc(tokens, func(t string) bool { return slices.Contains(replaced, t) }), nil
	})
}

// updateMarker is changeMarker for the shard, which notes the write.
func (s *localShard) updateMarker(ctx context.Context, change func(tokens []string) ([]string, error)) (uint64, error) {
	var before uint64
	seq, err := s.bus.changeMarker(ctx, s.stream, s.marker, func(tokens []string) ([]string, error) {
		tokens, err := change(tokens)
		before = s.highest.Load()
		return tokens, err
	})
	if err != nil {
		return 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acknowledged(seq, before)
	s.noteOwn(seq)
	return seq, nil
}

// changeMarker changes a marker's tokens by compare-and-set, and returns its new sequence.
func (b *Bus) changeMarker(ctx context.Context, stream, marker string, change func(tokens []string) ([]string, error)) (uint64, error) {
	for {
		data, seq, err := b.recordWait(ctx, stream, marker)
		if err != nil {
			return 0, err
		}
		tokens, err := change(strings.Fields(string(data)))
		if err != nil {
			return 0, err
		}
		data = []byte(strings.Join(slices.Compact(tokens[max(0, len(tokens)-tokensMax):]), " "))
		r, err := b.client.Appends.Store(ctx, jsclient.Expecting(marker, data, seq))
		if err != nil && !jsclient.IsCode(err, jsclient.CodeConflict) {
			return 0, err
		}
		if err == nil && !r.Refused() {
			return r.Seq, nil
		}
	}
}

// openFiles opens the wanted copies, and recreates those whose token is not among the marker's.
func (s *localShard) openFiles(ctx context.Context, tokens []string) (all []follower, err error) {
	s.mu.Lock()
	if n := s.bus.nc.Stats().Reconnects; n != s.reconnects { // saves since the last commit may be lost
		s.reconnects = n
		for _, pc := range s.members {
			pc.closeFile()
		}
	}
	s.mu.Unlock()
	for _, pc := range s.members {
		for {
			f, wanted := pc.validate(tokens)
			if f.opened != nil {
				all = append(all, f)
			}
			if f.opened != nil || !wanted {
				break
			}
			if err := pc.open(ctx); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// validate returns the copy's file if it is open and valid, and whether the copy is wanted.
func (pc *localPartition) validate(tokens []string) (follower, bool) {
	pc.shard.mu.Lock()
	defer pc.shard.mu.Unlock()
	pc.checkFile()
	if pc.file != nil {
		if token := pc.file.Last().Token; token != "" && (!slices.Contains(tokens, token) || cursorOf(token) == noCursor) {
			pc.shard.bus.log.Info("the local copy of a partition is out of date and is read again", "partition", pc.p)
			pc.discard()
		}
	}
	f := follower{localPartition: pc, opened: pc.file, scan: pc.scans}
	if pc.file != nil {
		for _, token := range tokens[slices.Index(tokens, pc.file.Last().Token)+1:] {
			if x, ok := parseExpiry(token, pc.p); ok {
				f.expiry = x
			}
		}
	}
	return f, pc.wanted()
}

// checkFile drops a file that has failed. A damaged one is filled again at once.
func (pc *localPartition) checkFile() {
	if pc.file == nil {
		return
	}
	if err := pc.file.Err(); err != nil {
		pc.fail(err)
	}
}

func (pc *localPartition) fail(err error) {
	pc.shard.bus.log.Warn("the local copy of a partition has failed; reading its snapshots from NATS", "partition", pc.p, "dir", pc.shard.Dir, "err", err)
	pc.discard()
	if !recordfile.IsDamage(err) {
		pc.shard.pausedUntil = time.Now().Add(copyRetryAfter)
	}
}

// open opens or creates the copy's file. It leaves the file closed if it was discarded meanwhile.
func (pc *localPartition) open(ctx context.Context) error {
	s := pc.shard
	if err := pc.checkErasures(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	path, paused := filepath.Join(s.Dir, fmt.Sprintf(copyName, pc.p, pc.erasures)), time.Now().Before(s.pausedUntil)
	if !paused {
		pc.path = path
	}
	s.mu.Unlock()
	if paused {
		return errCopyPaused
	}
	secrets, err := s.bus.ensureSecrets(ctx)
	if err != nil {
		return err
	}
	in, err := s.bus.readErasures(ctx, pc.p)
	if err != nil {
		return err
	}
	_ = os.MkdirAll(s.Dir, 0o700) // it may have been deleted; Open reports a failure
	file, err := recordfile.Open(path, secrets[0])
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil:
		pc.fail(err)
		s.pausedUntil = time.Now().Add(copyRetryAfter)
		return err
	case pc.path != path:
		file.Close()
		return recordfile.Remove(path)
	}
	pc.file, pc.list = file, partition.NewErasureList(in.Secrets, in.Tombstones)
	pc.secrets, pc.edited = secrets, in.Edited
	s.own = nil
	return nil
}

// readAll reads the stream after a sequence and up to last, and reports whether the files then have each
// key's record as of last, or a later one. A gap in the sequences may be a record that has moved beyond last,
// so it reads on until a range has no gap.
func (s *localShard) readAll(ctx context.Context, all []follower, after, last uint64) (complete bool, err error) {
	for range scanRoundsMax {
		if complete, err = s.readRange(ctx, all, s.skipOwn(after, last), last); complete || err != nil {
			return complete, err
		}
		state, err := s.bus.client.StreamState(ctx, s.stream)
		if err != nil {
			return false, err
		}
		after, last = last, state.Last
	}
	return false, nil
}

// readRange copies the records after a sequence and up to last, and reports whether there was no gap.
func (s *localShard) readRange(ctx context.Context, all []follower, after, last uint64) (bool, error) {
	if after >= last {
		return true, nil
	}
	var (
		missing = last - after
		ahead   []messageRef // records that a file has in a later version
		layout  = s.bus.inst.Snapshots()
		targets = make(map[string]follower, len(all))
	)
	for _, f := range all {
		targets[layout.Prefix(f.p)] = f
	}
	err := s.bus.client.Scan(ctx, s.rangeScan(after, last), func(m *nats.Msg, meta jsclient.Metadata) error {
		missing--
		if f, ok := targets[m.Subject[:strings.LastIndexByte(m.Subject, '.')+1]]; ok {
			if have := f.store(m, meta.Seq); have > meta.Seq {
				ahead = append(ahead, messageRef{strings.Clone(m.Subject), have})
			}
		}
		return nil
	})
	for i := 0; err == nil && i < len(ahead); i++ { // a save has overtaken the consumer, unless the stream has lost it
		var m *jsclient.Message
		if m, err = s.bus.client.Get(ctx, s.stream, jsclient.Query{Last: ahead[i].subject}); m != nil && m.Seq < ahead[i].seq {
			err = errDiverged
		}
	}
	return err == nil && missing == 0, err
}

// rangeScan returns a scan that soon replaces a silent consumer: its server may be unreachable, and a new owner's
// deadlines wait for the scan. The server may also be slow, so each replacement gets twice the time, up to
// [jsclient.LongTimeout].
func (s *localShard) rangeScan(after, last uint64) *jsclient.Scan {
	wait := s.bus.cfg.RequestTimeout
	sc := &jsclient.Scan{Stream: s.stream, Consumer: jsclient.ConsumerConfig{Via: s.bus.client.Resending(wait)}, After: after, End: last}
	sc.Resume = func(err error, _ int) error {
		if !jsclient.IsTimeout(err) || wait >= jsclient.LongTimeout {
			return err
		}
		wait = min(2*wait, jsclient.LongTimeout)
		sc.Consumer.Via = s.bus.client.Resending(wait)
		return nil
	}
	return sc
}

// store copies a message of the partition if it is a snapshot, and returns its key's sequence in the file.
func (f follower) store(m *nats.Msg, seq uint64) uint64 {
	key, ok := f.shard.bus.inst.Snapshots().Key(m.Subject)
	if !ok {
		return 0
	}
	r := recordfile.Record{Kind: recordfile.Whole, Seq: seq, Key: key, Data: m.Data}
	if m.Header.Get(snapshotparts.Header) != "" {
		r.Kind = recordfile.Partial
	}
	f.shard.mu.Lock()
	defer f.shard.mu.Unlock()
	switch {
	case f.file != f.opened:
	case m.Header.Get(headerOperation) == "":
		return f.put(r)
	case f.file.Has(key): // another client has deleted the key
		f.discard()
	}
	return 0
}
