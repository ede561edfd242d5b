package destination

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// SubjectRetireForwarder takes a [Command] with a forwarder's name.
const SubjectRetireForwarder = subject.AdminPrefix + "forwarders.retire"

// holdOf returns what holds a trigger's pending transition, or nil. It calls gaps only if a gap can.
func holdOf(r *record, maxAge time.Duration, gaps func() *intake.State) *intake.Hold {
	if !r.followsWait() {
		return nil
	}
	return gaps().Hold(r.stored, r.tooOldAt(maxAge), r.ExpiresAt)
}

// HoldText says what holds the oldest pending entry, and until when. Hold must be set.
func (s *Status) HoldText() string {
	until := s.Hold.Until.Format(time.RFC3339)
	if s.Hold.Open {
		until += " at the latest"
	}
	return "entries that follow a wait are held, the oldest until " + until + ", because " + s.Hold.Reason
}

// HoldAdvice says how a hold ends.
func HoldAdvice(h *intake.Hold) string {
	if h.Forwarder == "" {
		return "no action is needed: the hold gives delayed events time to cancel the entries, and ends by itself"
	}
	name := h.Forwarder
	if plain, _ := regexp.MatchString(`^\w[\w/-]*$`, name); !plain { // any producer can announce a name
		name = "STREAM/CONSUMER"
	}
	return "start that forwarder; if it is no longer needed, run `usher destinations retire-forwarder " + name + "`"
}

func holdSeverity(h *intake.Hold) bus.Severity {
	if h.Open {
		return bus.Warning
	}
	return bus.Note
}

// examineGaps reports a gap before it holds an entry, unless a trigger's own finding does.
func (s *Service) examineGaps(ctx context.Context, statuses []Status) []bus.Finding {
	isTrigger := func(s Status) bool { return s.Mode == preset.Trigger }
	isHeld := func(s Status) bool { return s.Hold != nil }
	if !slices.ContainsFunc(statuses, isTrigger) || slices.ContainsFunc(statuses, isHeld) {
		return nil
	}
	now := s.conn.Now()
	hold := intake.Read(ctx, s.js, now).Hold(now)
	if hold == nil {
		return nil
	}
	found := "triggers will hold the entries that follow a wait, because " + hold.Reason
	return []bus.Finding{{Severity: bus.Note, Check: checkName, Found: found, Remedy: HoldAdvice(hold)}}
}

// RetireForwarderAs is [intake.Retire] with an audit record.
func (s *Service) RetireForwarderAs(ctx context.Context, actor control.Actor, name string) error {
	entry := &control.Entry{Action: "forwarders.retire", Items: []control.Item{{Kind: "forwarder", Name: name}}}
	return s.control.Audited(ctx, actor, entry, func() error {
		err := intake.Retire(ctx, s.js, name, s.conn.Now())
		if errors.Is(err, intake.ErrNoForwarder) {
			return control.Refusef(control.CodeNotFound, "%v", err)
		}
		return err
	})
}
