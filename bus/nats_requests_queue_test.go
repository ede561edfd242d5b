package bus

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// TestQueuedRequestsDoNotTimeOut has a server answer one request per half timeout, in order,
// and lose one. Only that one times out or is repeated, while later ones are still answered.
func TestQueuedRequestsDoNotTimeOut(t *testing.T) {
	t.Parallel()
	const queued, lost, timeout = 20, 10, time.Second
	for name, terms := range map[string]requestPolicy{"write": {}, "repeated read": {limit: time.Hour, resend: true}} {
		now := time.Now()
		r := &requests{calls: map[uint64]*call{}, timeout: adaptiveTimeout{limit: timeout}}
		for id := uint64(1); id <= queued; id++ {
			deadline := now.Add(max(terms.limit, timeout))
			r.calls[id] = &call{m: new(nats.Msg), policy: terms, sent: now, since: now, pause: timeout, deadline: deadline, failure: errTimeout}
		}
		missing, noticed := r.calls[lost].m, false
		for id := uint64(1); id <= queued; id++ {
			if id != lost {
				r.take(id)
			}
			now = now.Add(timeout / 2)
			late, again := r.expired(now)
			for _, c := range late {
				again = append(again, c.m)
			}
			for _, m := range again {
				if noticed = true; m != missing || id < lost {
					t.Errorf("%s: a queued request timed out after %d answers", name, id)
				}
			}
		}
		if !noticed {
			t.Errorf("%s: the lost request never timed out", name)
		}
	}
}
