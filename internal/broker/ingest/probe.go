package ingest

import (
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

// A sender finds out in two steps whether it can send batches. The first release's NATS
// files deny the batch subjects, and the server reports each attempt as an error. So a
// sender first asks on a subject that those files permit, where a node responds only if
// its server has newer ones. It then sends an empty batch, which tests its own permissions.

const (
	// discoverySuffix follows the kind. It is no key's subject, so no log receives it.
	discoverySuffix = ".usher.batches"
	// noStream is expected by a discovery request, so that STRAYS does not store it.
	noStream = "USHER_BATCHES"
)

// IsDiscovery reports whether m is a request that a [Receiver] responds to, although it
// is on the subject of no key.
func IsDiscovery(m *nats.Msg) bool {
	return strings.HasSuffix(m.Subject, discoverySuffix) && m.Header.Get(nats.ExpectedStreamHdr) == noStream
}

// IsProbe reports whether err is the server's refusal of a sender's probe. A user without
// the permission causes one per connection, which an error handler need not log.
func IsProbe(err error) bool {
	if !errors.Is(err, nats.ErrPermissionViolation) {
		return false
	}
	denied := deniedSubject(err)
	return strings.HasPrefix(denied, "usher.batch.") || strings.HasSuffix(denied, discoverySuffix) || denied == SubjectPace
}

// probe takes the next step toward sending batches of a kind, if one is due.
func (s *Sender) probe(kind subject.Kind, now time.Time) {
	r := s.route(kind)
	if s.unbatched || r.usable(now) || now.Before(r.probeAt) || now.Before(r.plainUntil) {
		return
	}
	m := &nats.Msg{Subject: Subject(kind)}
	if !r.discovered {
		m = &nats.Msg{Subject: string(kind) + discoverySuffix, Header: nats.Header{nats.ExpectedStreamHdr: {noStream}}}
	}
	deadline := now.Add(attemptTimeout)
	r.stop(deadline.Add(batchPause))
	if id, err := s.request(m); err == nil {
		s.batches[id] = &batch{kind: kind, discovery: !r.discovered, sent: now, expires: now, deadline: deadline}
	}
}

// probeTimedOut delays the next probe if the server may have denied this one.
func (s *Sender) probeTimedOut(b *batch, now time.Time) {
	r := s.route(b.kind)
	switch {
	case s.denials.at.After(b.sent):
		r.stop(forever) // until the next reconnect
	case !b.discovery:
		r.misses++
		r.stop(now.Add(retry.Backoff(r.misses, batchPause, 256*batchPause)))
	}
}

func (r *Receiver) discover(m *nats.Msg) {
	if IsDiscovery(m) && subject.IsInbox(m.Reply) && (r.config.Permitted == nil || r.config.Permitted()) {
		r.respond(&nats.Msg{Subject: m.Reply, Header: nats.Header{}, Data: []byte(`{"stored":0}`)})
	}
}
