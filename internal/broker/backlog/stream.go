package backlog

import (
	"context"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

const (
	// fileBytes is the size of the stream's files, before compression.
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
)

// store is the stream's leader. Tests replace it with a model of its files.
type store interface {
	info(context.Context, ...jetstream.StreamInfoOpt) (*jetstream.StreamInfo, error)
	get(context.Context, leader.Query) (*leader.Message, error)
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

// pacer leaves the server time to store the transitions that queue up behind a slow read. Between two reads that follow
// each other directly, it stores only one.
type pacer struct {
	roundTrip time.Duration // the part of a read's time that is the network's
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
	if took := time.Since(began) - p.roundTrip; took >= slowRead {
		pause := time.Duration(float64(took) * float64(took) / float64(evenRead))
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

// matches reports whether a record's subject matches a filter with at most one wildcard.
func matches(filter, record string) bool {
	i := strings.IndexAny(filter, "*>")
	if i < 0 {
		return filter == record
	}
	return strings.HasPrefix(record, filter[:i]) && strings.HasSuffix(record, filter[i+1:])
}
