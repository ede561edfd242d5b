package destination

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

const (
	// switchRecords is the kind of the records that Pause, Resume and Skip write.
	switchRecords = "destination-switch"
	// skipKey holds a webhook's skipUntil in its consumer's metadata.
	skipKey = "usher_skip_until"
)

// switchState is an operator's last Pause, Resume or Skip.
type switchState struct {
	Created time.Time `json:"created"` // of the destination, so that a recreated one starts unpaused
	Paused  bool      `json:"paused"`
	At      time.Time `json:"at"`
	// SkipUntil is the time of the last Skip, by the servers' clock.
	SkipUntil time.Time `json:"skipUntil,omitzero"`
}

// loadSwitch loads whether an operator or a restore has paused a destination, and its last skip.
func (s *Service) loadSwitch(ctx context.Context, d *stored, version uint64, last bus.LastRestore) error {
	var state switchState
	record, err := s.conn.Records(switchRecords).GetJSON(ctx, d.Destination.Name, &state)
	if err != nil {
		return fmt.Errorf("read whether %s is paused: %w", d.Destination.Name, err)
	}
	if state.Created.Equal(d.Created) {
		d.paused, d.skipUntil = state.Paused, state.SkipUntil
	}
	d.restored = d.Destination.Mode == preset.Trigger && record.Revision < last.Revision && !d.Created.After(last.At)
	d.paused = d.paused || d.restored
	d.Revision = fmt.Sprintf("%d-%d", version, state.At.UnixNano())
	return nil
}

// Pause stops a destination's requests within about a second. Its transitions
// are kept. It returns control.ErrUnchanged if the destination is paused already.
func (s *Service) Pause(ctx context.Context, name string) error {
	d, err := s.find(ctx, name)
	if err != nil {
		return err
	}
	if d.paused {
		return control.ErrUnchanged
	}
	return s.storeSwitch(ctx, d, true)
}

// Resume restarts a destination that is paused, disabled, probing or throttled, and
// rereads its secrets. It returns control.ErrUnchanged for any other.
func (s *Service) Resume(ctx context.Context, name string) error {
	d, err := s.find(ctx, name)
	if err != nil {
		return err
	}
	if !d.paused {
		if held, err := s.heldBack(ctx, d); err != nil || !held {
			return cmp.Or(err, control.ErrUnchanged)
		}
	}
	return s.storeSwitch(ctx, d, false)
}

// Skip resumes a trigger without the entries up to now. That goes by their time, so it
// includes those of past deadlines that no partition has noticed yet.
func (s *Service) Skip(ctx context.Context, name string) error {
	d, err := s.find(ctx, name)
	if err != nil {
		return err
	}
	if d.Destination.Mode != preset.Trigger {
		return control.Refusef(control.CodeInvalid, "%s is not a trigger: a mirror that skipped transitions would keep the wrong members", name)
	}
	js, err := jetstream.New(s.conn.NATS())
	if err != nil {
		return err
	}
	stream, err := js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return fmt.Errorf("read the servers' clock: %w", err)
	}
	d.skipUntil = stream.CachedInfo().TimeStamp
	return s.storeSwitch(ctx, d, false)
}

func (s *Service) storeSwitch(ctx context.Context, d *stored, paused bool) error {
	data, err := json.Marshal(switchState{Created: d.Created, Paused: paused, At: time.Now(), SkipUntil: d.skipUntil})
	if err != nil {
		return err
	}
	return s.conn.Records(switchRecords).Put(ctx, d.Destination.Name, data)
}

// heldBack reports whether the receiver's responses keep a destination from
// sending. A report of an earlier revision does not count: a restart is under way.
func (s *Service) heldBack(ctx context.Context, d *stored) (bool, error) {
	in, err := inspect(ctx, s.conn.NATS())
	if err != nil {
		return false, err
	}
	info := in.consumers[d.durable()]
	if info == nil {
		return false, nil
	}
	r := readReport(&info.Config)
	return r.Revision == d.Revision && r.State != StateRunning, nil
}

// restoreAdvice says how to end the pause that a restore began.
func restoreAdvice(name string, kind Kind) string {
	skip, resume := "usher destinations skip "+name, "usher destinations resume "+name
	if kind == KindWebhook {
		skip, resume = "usher webhooks FILE --skip", "usher webhooks FILE --resume"
	}
	return fmt.Sprintf("a restore paused it, because its entries may have been sent or cancelled since the backup: `%s` drops those up to now, and `%s` sends them",
		skip, resume)
}

// readSwitch applies a webhook's skipKey, and reports whether a restore has paused it.
func (e *Engine) readSwitch(info *jetstream.ConsumerInfo) (paused bool) {
	if e.cfg.stored() || e.cfg.Destination.Mode != preset.Trigger {
		return false
	}
	if until, err := time.Parse(time.RFC3339Nano, info.Config.Metadata[skipKey]); err == nil {
		e.filter.skipUntil.Store(until.UnixMilli())
	}
	return info.Config.Metadata[bus.RestoredKey] != ""
}

// Resume ends the pause that a restore began for a webhook in trigger mode, and returns the
// number of its pending transitions. With skip it drops the entries up to now, as
// [Service.Skip] does. It returns control.ErrUnchanged if there is nothing to do.
func (e *Engine) Resume(ctx context.Context, skip bool) (pending uint64, err error) {
	consumer, _, err := e.consumer(ctx)
	if err != nil {
		return 0, err
	}
	info := consumer.CachedInfo()
	if paused := e.readSwitch(info); e.cfg.Destination.Mode != preset.Trigger || !paused && !skip {
		return 0, control.ErrUnchanged
	}
	if delete(info.Config.Metadata, bus.RestoredKey); skip {
		info.Config.Metadata[skipKey] = info.TimeStamp.Format(time.RFC3339Nano)
	}
	_, err = e.js.UpdateConsumer(ctx, subject.StreamTransitions, info.Config)
	return info.NumPending + uint64(info.NumAckPending), err
}
