package backlog

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/broker/leader"
)

// PullMax is how many messages a consumer may request after one call of [Scout.Clear].
const PullMax = 500

const (
	// hitsMin is how many samples ahead of a consumer must match its filter. A scout samples one message in PullMax,
	// so the chance that they stand for less than one pull is one in ten million.
	hitsMin = 10
	// sampledFilesMax is how far ahead a scout samples. A sampled file stays cached, which slows a search down.
	sampledFilesMax = 24
	// touchesPerFile allows for files whose messages are that many times the average size.
	touchesPerFile = 4
	// filesPerSkip is how often a scout checks whether it is in a range of deleted messages.
	filesPerSkip = 64
	// renewAfter is less than half of the time for which the server keeps an unused index.
	renewAfter = 45 * time.Second
	// absentSubject has no messages. To search it from a sequence, the server indexes only that sequence's file, and
	// frees the file's contents at once. If it has the index, it reads nothing, and keeps the index for longer.
	absentSubject = "transitions.absent"
)

// Scout prepares the stream's leader for the searches of one filtered consumer. It is not safe for concurrent use.
//
// Where many messages match the filter, a search ends soon, and the scout stays a few files ahead. Otherwise nothing
// tells where it will end, so the scout has all remaining files indexed. It does nothing for a short stream, near
// the end of a long one, or if the credentials may not read single messages.
type Scout struct {
	store   store
	filters []string
	pacer   pacer
	survey  *survey // nil if nothing is known
}

// survey is what a scout has prepared.
type survey struct {
	layout
	renewed    time.Time
	reconnects uint64
	from       uint64   // the survey is valid for searches from this sequence on
	complete   bool     // every such search is prepared
	sampled    uint64   // the samples cover the sequences before this one
	hits       []uint64 // the matching samples that the consumer has not passed, in order
}

// NewScout returns a scout for a consumer of TRANSITIONS with these filters.
func NewScout(nc *nats.Conn, filters ...string) *Scout {
	return &Scout{store: newStore(nc), filters: filters}
}

// Reset forgets what was prepared. Call it when the stream's leader may have changed.
func (s *Scout) Reset() { s.survey = nil }

// Clear returns when the server can find the consumer's next [PullMax] messages without a long search. Call it before
// every pull, with the first sequence that the consumer has not searched, or 0. Most calls send no request.
func (s *Scout) Clear(ctx context.Context, next uint64) error {
	if err := s.refresh(ctx, next); err != nil || s.survey.complete {
		return err
	}
	if dense, err := s.sample(ctx, next); dense || err != nil {
		return err
	}
	if next <= s.survey.first { // the server then starts at the first match, without a search
		var err error
		if next, err = s.firstMatch(ctx); err != nil {
			return err
		}
		if dense, err := s.sample(ctx, next); dense || err != nil {
			return err
		}
	}
	return s.indexRest(ctx, next)
}

// ClearStart prepares the creation of a consumer that starts at a sequence. To count its backlog, the server searches
// the files either before or after that sequence, whichever are fewer.
func (s *Scout) ClearStart(ctx context.Context, start uint64) error {
	s.Reset()
	if err := s.refresh(ctx, start); err != nil || s.survey.complete || start <= s.survey.first {
		return err
	}
	// Deleted files move the middle, so the test uses the fewest files that the stream can have.
	if s.survey.filesFrom(start) > s.survey.bytes/fileBytes/3 {
		start = s.survey.first
	}
	return s.indexRest(ctx, start)
}

// refresh starts a new survey, unless the current one is valid for a search from a sequence.
func (s *Scout) refresh(ctx context.Context, next uint64) error {
	v := s.survey
	if v != nil && next >= v.from && time.Since(v.renewed) < renewAfter && v.reconnects == s.store.reconnects() {
		return nil
	}
	info, err := s.store.info(ctx)
	if err != nil {
		return err
	}
	s.begin(ctx, layoutOf(&info.State), next)
	return nil
}

func (s *Scout) begin(ctx context.Context, l layout, next uint64) {
	s.survey = &survey{layout: l, renewed: time.Now(), reconnects: s.store.reconnects(), from: next}
	s.survey.complete = len(s.filters) == 0 || l.isShort(next) || !s.pacer.start(ctx, s.store)
}

// sample reads random messages after a sequence, file by file, and reports whether those files can fill a pull.
func (s *Scout) sample(ctx context.Context, next uint64) (dense bool, err error) {
	v := s.survey
	if v.filesFrom(next) <= sampledFilesMax {
		return false, nil
	}
	next = max(next, v.first)
	v.sampled = max(v.sampled, next)
	v.hits = slices.DeleteFunc(v.hits, func(seq uint64) bool { return seq < next })
	for len(v.hits) < hitsMin && v.sampled < next+sampledFilesMax*v.perFile {
		count := max(1, v.perFile/PullMax)
		samples, err := s.getAll(ctx, count, func(i uint64) leader.Query {
			return leader.Query{Seq: v.sampled + i*PullMax + rand.Uint64N(PullMax)}
		})
		if err != nil {
			return false, err
		}
		v.sampled += count * PullMax
		for _, m := range samples {
			if m != nil && slices.ContainsFunc(s.filters, func(f string) bool { return matches(f, m.Subject) }) {
				v.hits = append(v.hits, m.Seq)
			}
		}
	}
	return len(v.hits) >= hitsMin, nil
}

// firstMatch returns the sequence of the first message that matches a filter, or one after the stream's last.
func (s *Scout) firstMatch(ctx context.Context) (uint64, error) {
	first := s.survey.last + 1
	for _, filter := range s.filters {
		m, err := s.store.get(ctx, leader.Query{Next: filter})
		if err != nil {
			return 0, err
		}
		if m != nil {
			first = min(first, m.Seq)
		}
	}
	return first, nil
}

// indexRest has the files from a sequence to the end indexed, which completes the survey.
func (s *Scout) indexRest(ctx context.Context, from uint64) (err error) {
	v := s.survey
	for seq := from; seq <= v.last; {
		if time.Since(v.renewed) >= renewAfter { // or the first indexes would expire before the last are built
			for again := from; again < seq; {
				if again, err = s.indexSome(ctx, again); err != nil {
					return err
				}
			}
			v.renewed = time.Now()
		}
		if seq, err = s.indexSome(ctx, seq); err != nil {
			return err
		}
	}
	v.complete, v.renewed = true, time.Now()
	return nil
}

// indexSome has up to filesPerSkip files indexed, and returns the sequence at which to continue.
func (s *Scout) indexSome(ctx context.Context, seq uint64) (uint64, error) {
	step := max(1, s.survey.perFile/touchesPerFile)
	for range filesPerSkip {
		_, err := s.getAll(ctx, touchesPerFile, func(i uint64) leader.Query {
			return indexQuery(seq + i*step)
		})
		seq += touchesPerFile * step
		if err != nil || seq > s.survey.last {
			return seq, err
		}
	}
	return s.survey.skipDeleted(ctx, s.store, seq)
}

// indexQuery returns a query that loads or renews the index of a sequence's file.
func indexQuery(seq uint64) leader.Query { return leader.Query{Seq: seq, Next: absentSubject} }

// getAll sends the queries for one file to the leader.
func (s *Scout) getAll(ctx context.Context, count uint64, query func(i uint64) leader.Query) ([]*leader.Message, error) {
	return s.pacer.together(ctx, count, func(i uint64) (*leader.Message, error) {
		return s.store.get(ctx, query(i))
	})
}
