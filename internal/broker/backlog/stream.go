package backlog

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

const (
	// fileBytes is the size of the stream's files, before compression. With a limit on its size they have twice as
	// much, and so get more requests than they need.
	fileBytes = 4 << 20
	// shortFiles is how many files the server may search unprepared.
	shortFiles = 2
	// slowRead is the time above which a request has probably read a file.
	slowRead = 2 * time.Millisecond
	// evenRead is the time of a read that is followed by an equal pause.
	evenRead = 40 * time.Millisecond
	pauseMax = time.Second
	// requestTimeout bounds one request.
	requestTimeout = 5 * time.Second
	// directGet is answered by a random replica.
	directGet = "$JS.API.DIRECT.GET." + subject.StreamTransitions
)

// store is the stream's leader. Tests replace it with a model of its files.
type store interface {
	info(context.Context, ...jetstream.StreamInfoOpt) (*jetstream.StreamInfo, error)
	get(context.Context, leader.Query) (*leader.Message, error)
	// askReplica sends a query to a random replica instead, and drops the response.
	askReplica(context.Context, leader.Query) error
	// permitted reports whether the credentials allow get.
	permitted(context.Context) bool
	// reconnects changes when the server may have restarted.
	reconnects() uint64
}

type natsStore struct{ js jetstream.JetStream }

func newStore(nc *nats.Conn) natsStore {
	js, _ := jetstream.New(nc) // fails only for an option
	return natsStore{js: js}
}

func (s natsStore) info(ctx context.Context, options ...jetstream.StreamInfoOpt) (*jetstream.StreamInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	stream, err := s.js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return nil, err
	}
	if len(options) == 0 {
		return stream.CachedInfo(), nil
	}
	return stream.Info(ctx, options...)
}

func (s natsStore) get(ctx context.Context, q leader.Query) (*leader.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return leader.Get(ctx, s.js.Conn(), subject.StreamTransitions, q)
}

func (s natsStore) askReplica(ctx context.Context, q leader.Query) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := json.Marshal(q)
	if err != nil {
		return err
	}
	_, err = s.js.Conn().RequestWithContext(ctx, directGet, body)
	return err
}

func (s natsStore) permitted(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return leader.Permitted(ctx, s.js.Conn(), subject.StreamTransitions)
}

func (s natsStore) reconnects() uint64 { return s.js.Conn().Stats().Reconnects }

// layout estimates where the stream's files are, which the server does not report.
type layout struct {
	first, last uint64 // sequences
	bytes       uint64
	perFile     uint64 // how many sequences a file spans; deletions do not change that
}

func layoutOf(state *jetstream.StreamState) layout {
	messageBytes := max(1, state.Bytes/max(1, state.Msgs))
	return layout{first: state.FirstSeq, last: state.LastSeq, bytes: state.Bytes, perFile: max(1, fileBytes/messageBytes)}
}

// filesFrom returns the number of full files from a sequence to the end.
func (l layout) filesFrom(seq uint64) uint64 {
	return (l.last - min(max(seq, l.first), l.last)) / l.perFile
}

// isShort reports whether a search from a sequence to the end needs no preparation.
func (l layout) isShort(seq uint64) bool {
	return l.bytes <= shortFiles*fileBytes || l.filesFrom(seq) < shortFiles
}

// skipDeleted returns the first stored sequence from seq on, or one after the last.
func (l layout) skipDeleted(ctx context.Context, s store, seq uint64) (uint64, error) {
	m, err := s.get(ctx, leader.Query{Seq: seq, Next: ">"})
	if m == nil {
		return l.last + 1, err
	}
	return m.Seq, nil
}

// pacer leaves the server time to store the transitions that queue up behind a slow read. Between two reads that follow
// each other directly, it stores only one.
type pacer struct {
	roundTrip time.Duration // the part of a read's time that is the network's
	took      time.Duration // the rest of the last read's time
	next      time.Time
}

// start measures the round trip, by asking whether single reads are permitted.
func (p *pacer) start(ctx context.Context, s store) (permitted bool) {
	began := time.Now()
	permitted = s.permitted(ctx)
	p.roundTrip = time.Since(began)
	return permitted
}

// finished notes a read. The pause grows with the square of its time, because a slower one has waited for other
// processes' reads, and all of them together must leave gaps: 10 ms after 20 ms, but 360 ms after 120 ms.
func (p *pacer) finished(began time.Time) {
	p.took = time.Since(began) - p.roundTrip
	if p.took >= slowRead {
		pause := time.Duration(float64(p.took) * float64(p.took) / float64(evenRead))
		p.next = time.Now().Add(min(pause, pauseMax))
	}
}

// wait returns when the next read may begin.
func (p *pacer) wait(ctx context.Context) error {
	if pause := time.Until(p.next); pause > 0 {
		_ = retry.Sleep(ctx, pause) // callers expect the context's error, not its cause
	}
	return ctx.Err()
}

// together sends the requests for one file as one read, so that a distant client needs one round trip for it.
func (p *pacer) together(ctx context.Context, count uint64, request func(i uint64) (*leader.Message, error)) ([]*leader.Message, error) {
	if err := p.wait(ctx); err != nil {
		return nil, err
	}
	defer p.finished(time.Now())
	return parallel.Map(int(count), int(count), func(i int) (*leader.Message, error) { return request(uint64(i)) })
}

// matches reports whether a record's subject matches a filter with at most one wildcard.
func matches(filter, record string) bool {
	i := strings.IndexAny(filter, "*>")
	if i < 0 {
		return filter == record
	}
	return strings.HasPrefix(record, filter[:i]) && strings.HasSuffix(record, filter[i+1:])
}
