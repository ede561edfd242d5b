package destination

import (
	"testing"
	"time"
)

func TestWorkersAreSummedOverLiveNodes(t *testing.T) {
	t.Parallel()
	start, own := time.Now(), Workers{Waiting: 1}
	if got := new(loads).sum(start, "mailer", own); got != nil {
		t.Errorf("outside a node: got %+v, want no count", got)
	}
	l := &loads{byNode: make(map[string]load)}
	l.hear(start, load{Node: "dead", Groups: map[string]Workers{"mailer": {Busy: 4}}})
	l.hear(start, load{Node: "live", Groups: map[string]Workers{"mailer": {Waiting: 9}}})
	l.hear(start.Add(loadFor), load{Node: "live", Groups: map[string]Workers{"mailer": {Waiting: 2, Busy: 1}, "crm": {Busy: 8}}})
	for after, want := range map[time.Duration]Workers{loadFor: {Waiting: 3, Busy: 5}, loadFor + 1: {Waiting: 3, Busy: 1}} {
		if got := l.sum(start.Add(after), "mailer", own); *got != want {
			t.Errorf("after %v: got %+v, want %+v", after, got, want)
		}
	}
}
