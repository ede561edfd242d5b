package audit

import (
	"iter"

	"github.com/usher-audiences/usher/rules/membership"
)

// WithAnswers is [Partition] for the log of one partition among several, in which no merged id has a history.
// A user still waits until the log has the response to their link. Responses are trusted, and other transfers
// are ignored.
func WithAnswers(cfg Config, log iter.Seq[Message]) (Verdict, error) {
	tl, err := read(&cfg, log)
	if err != nil {
		return Verdict{}, err
	}
	logs := []*timeline{tl}
	var groups []*identityGroup
	byKey := make(map[membership.UserKey]*identityGroup)
	for _, s := range tl.order {
		var key membership.UserKey
		if s.source == nil {
			key = s.body.key
		} else if h := tl.sources[*s.source]; h.response {
			key = h.to
		} else {
			continue
		}
		if byKey[key] == nil {
			byKey[key] = &identityGroup{logs: logs, keys: make(map[membership.UserKey]*keyAudit), steps: make([][]step, 1), alone: true}
			groups = append(groups, byKey[key])
		}
		byKey[key].steps[0] = append(byKey[key].steps[0], s)
	}
	auditGroups(logs, groups, nil)
	return tl.verdict, nil
}

// applyAlone applies a message or a response, and sends no transfers.
func (f *identityGroup) applyAlone(s *step) {
	if s.source == nil {
		f.key(s.body.key, 0, s).apply(*s)
		return
	}
	h := f.logs[0].sources[*s.source]
	f.key(h.to, 0, s).receive(transfer{from: h.from, to: h.to, at: h.along.at}, s.at, s.message.Seq)
}
