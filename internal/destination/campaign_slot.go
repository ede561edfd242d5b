package destination

import (
	"context"
	"fmt"
	"time"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// Slot is a message's place within the limit of its recipient and of their address, and an announcement's claim on that
// address. Each attempt takes it, after every other check. An attempt that surely delivered nothing releases it,
// unless it was Held before: an earlier attempt, also of another node, may then have delivered the message.
type Slot struct {
	Held bool
	// Take reports whether the message has the slot, and its recipient still passes the other checks.
	Take    func(context.Context) (bool, error)
	Release func(context.Context) error
}

// SlotUntil returns when a slot that is taken now expires, in Unix milliseconds. It is dated at the entry, so that
// entries which are one period apart do not collide by the time that sending takes. A late message is backdated by at
// most a tenth of the period, which keeps a backlog within the limit.
func (r *RecipientRequest) SlotUntil(now time.Time) int64 {
	within := r.Policy.Within
	age := min(max(now.Sub(r.Entered), 0), within/10)
	return now.Add(within - age).UnixMilli()
}

// messageID identifies a destination's message in the slots of its recipient.
func (f *filter) messageID(d *delivery) string {
	r := d.identity()
	return catalog.Digest(fmt.Sprintln(f.cfg.Name, r.subject, r.N, r.At.UnixMilli()))
}

// reserve takes the slot that a verdict needs, if any. After a refusal, the next attempt finds the reason.
func (d *delivery) reserve(ctx context.Context, v verdict) (verdict, error) {
	if v.to == nil {
		return v, nil
	}
	d.unregister = v.to.Unregister
	if v.to.Slot == nil {
		return v, nil
	}
	if !v.to.Slot.Held {
		d.unused = v.to.Slot
	}
	if taken, err := v.to.Slot.Take(ctx); !taken {
		return verdict{wait: recheckAfter}, err
	}
	return v, nil
}

// release frees the slots that an attempt has taken and surely not used, and records a token that the vendor no longer
// knows. If that fails, the slots expire and the token is tried once more.
func (s *scheduler) release(ctx context.Context, batch, sent []*delivery, result *preset.Result) {
	for i, d := range sent {
		if !result.Undelivered(i, len(sent)) {
			d.unused = nil
		}
		if result.Unregistered && d.unregister != nil && d.parts != nil {
			if err := d.unregister(ctx, d.parts.current); err != nil {
				s.warn(d, err)
			}
		}
	}
	for _, d := range batch {
		d.unregister = nil // it holds the recipient's state
		if d.unused == nil {
			continue
		}
		if err := d.unused.Release(ctx); err != nil {
			s.warn(d, err)
		}
		d.unused = nil
	}
}

// channelOf returns a stored channel, which is empty if the name is, or if there is none.
func (s *Service) channelOf(ctx context.Context, name string) (*control.Resource, error) {
	channel, err := s.control.Resource(ctx, control.KindChannel, name)
	if control.CodeOf(err) == control.CodeNotFound {
		return new(control.Resource), nil
	}
	return channel, err
}
