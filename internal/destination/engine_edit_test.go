package destination

import (
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

func TestEngineLeavesTransitionsThatALaterEditMayRead(t *testing.T) {
	t.Parallel()
	edited := time.Unix(100, 0)
	cfg := Config{Destination: preset.Config{Audience: "cart"}, updated: edited}
	reach := &control.Reach{Narrowed: edited}
	for _, c := range []struct {
		name, subject, scope string
		stored               int64
		reads, stray         bool
	}{
		{"its audience", subject.Transition("cart", "u"), "", 99, true, false},
		{"a removed audience", subject.Transition("trial", "u"), "", 99, false, false},
		{"another audience since its edit", subject.Transition("trial", "u"), "", 101, false, true},
		{"an entity from before its edit", subject.Transition("cart", "u"), "order", 99, false, false},
		{"a removal", subject.Removal("consumer", 7), "", 101, true, false},
	} {
		s := &subscription{Engine: &Engine{cfg: cfg, filter: &filter{cfg: &cfg.Destination, reach: reach}}}
		d := &delivery{record: &record{subject: c.subject, stored: time.Unix(c.stored, 0), summary: summary{Scope: c.scope}}}
		if reads, stray := s.filter.reads(d.record), s.holdStray(d); reads != c.reads || stray != c.stray {
			t.Errorf("%s: got reads %t and stray %t, want %t and %t", c.name, reads, stray, c.reads, c.stray)
		}
	}
}
