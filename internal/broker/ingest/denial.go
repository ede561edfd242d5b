package ingest

import (
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

// denials tracks permission violations. The server reports one as an error of the
// connection, not as a response, and the connection keeps only its last error.
type denials struct {
	last   error     // of the connection, when it was last read
	at     time.Time // when a violation was last noticed
	latest error     // the latest violation on the subject of a key
	seen   time.Time // when it was noticed
}

// pollInterval returns how soon after a publish to check for a violation.
func (d *denials) pollInterval(now time.Time) time.Duration {
	if d.latest != nil && now.Sub(d.seen) < attemptTimeout {
		return time.Millisecond
	}
	return sweepEvery
}

// explain returns the violation that followed an unanswered publish, or else err. The
// publish's own violation may have been replaced before it was read.
func (d *denials) explain(it *item, err error) error {
	if d.latest != nil && d.seen.After(it.sent) && deniedKind(d.latest) == it.Kind {
		return d.latest
	}
	return err
}

// failDenied fails the plain publishes that a new violation names.
func (s *Sender) failDenied(now time.Time) {
	err := s.nc.LastError()
	if err == s.denials.last { //nolint:errorlint // whether it is another error
		return
	}
	s.denials.last = err
	if !errors.Is(err, nats.ErrPermissionViolation) {
		return
	}
	s.denials.at = now
	if IsProbe(err) || deniedKind(err) == "" {
		return
	}
	s.denials.latest, s.denials.seen = err, now
	for id, it := range s.plain {
		if denies(err, &it.Message) {
			delete(s.plain, id)
			s.settle(it, err, now)
		}
	}
}

// denies reports whether a violation concerns m. A server that maps the subject to a
// partition's log names the log's subject.
func denies(err error, m *Message) bool {
	denied := deniedSubject(err)
	_, kind, mapped := subject.ParseLog(denied)
	namesLog := mapped && kind == m.Kind
	return namesLog || denied == m.Subject()
}

// deniedKind returns the kind of message that a violation concerns, or "".
func deniedKind(err error) subject.Kind {
	denied := deniedSubject(err)
	_, kind, mapped := subject.ParseLog(denied)
	if !mapped {
		root, _, _ := strings.Cut(denied, ".")
		kind = subject.Kind(root)
	}
	if kind != subject.KindEvents && kind != subject.KindTraits {
		return ""
	}
	return kind
}

func deniedSubject(err error) string {
	_, denied, _ := strings.Cut(err.Error(), `Publish to "`)
	denied, _, _ = strings.Cut(denied, `"`)
	return denied
}
