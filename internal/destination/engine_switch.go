package destination

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/pause"
)

// skipKey holds a webhook's SkipUntil in its consumer's metadata.
const skipKey = "usher_skip_until"

// loadSwitch returns a stored destination's switch, which is zero if nothing has set it.
func (s *Service) loadSwitch(ctx context.Context, d *stored) (state pause.Switch, err error) {
	_, err = s.conn.Records(pause.Records).GetJSON(ctx, d.Destination.Name, &state)
	if !state.Created.Equal(d.Created) {
		state = pause.Switch{At: state.At} // At is part of the revision in stored reports
	}
	return state, err
}

// paused reports whether a destination or its channel was paused when it was loaded.
func (d *stored) paused() bool { return d.state.Paused || d.channelState.Paused }

// skipUntil returns the switches' later SkipUntil in Unix milliseconds.
func (d *stored) skipUntil() int64 {
	return max(d.state.SkipUntil.UnixMilli(), d.channelState.SkipUntil.UnixMilli())
}

// overtaken reads whether a destination or its channel has been edited, deleted, paused or skipped since it was
// loaded. Its engine must then send nothing more: the runner is about to replace it.
func (s *Service) overtaken(ctx context.Context, d *stored) (bool, error) {
	r, err := s.control.Resource(ctx, catalog.Kind, d.Destination.Name)
	if control.CodeOf(err) == control.CodeNotFound {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	current, err := s.load(ctx, r)
	if err != nil {
		return false, err
	}
	return current.Revision != d.Revision || current.channelState.Paused, nil
}

// newSwitchCheck returns the check of a trigger's switches, and also of a campaign's documents.
func (s *Service) newSwitchCheck(d *stored) *switchCheck {
	check := &switchCheck{
		latest: s.conn.Records(pause.Records).Latest,
		read:   func(ctx context.Context) (bool, error) { return s.overtaken(ctx, d) },
	}
	if d.Destination.Channel != "" {
		check.latest = func(ctx context.Context) (uint64, error) {
			revisions, err := s.revisions(ctx)
			return slices.Max(revisions[:]), err // they are sequences of one stream
		}
	}
	return check
}

// switchCheck answers whether an attempt must wait, without reading each record that applies. Every write of one
// raises their latest revision, so an earlier "no" is still true as long as that revision is the same.
type switchCheck struct {
	latest func(context.Context) (uint64, error)
	read   func(context.Context) (bool, error)
	passed atomic.Pointer[uint64] // the revision that preceded the last "no"
}

func (c *switchCheck) holds(ctx context.Context) (bool, error) {
	revision, err := c.latest(ctx)
	if err != nil {
		return false, err
	}
	if passed := c.passed.Load(); passed != nil && *passed == revision {
		return false, nil
	}
	held, err := c.read(ctx)
	if err == nil && !held {
		c.passed.Store(&revision)
	}
	return held, err
}

// Pause stops a trigger's attempts at once, and a mirror's within about a second. The transitions
// are kept. It returns control.ErrUnchanged if the destination is paused already.
func (s *Service) Pause(ctx context.Context, name string) error {
	d, err := s.find(ctx, name)
	if err != nil {
		return err
	}
	if d.state.Paused {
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
	if !d.state.Paused {
		if held, err := s.heldBack(ctx, d); err != nil || !held {
			return cmp.Or(err, control.ErrUnchanged)
		}
	}
	if d.state.Restored && d.Destination.Mode != preset.Trigger {
		d.state.SkipUntil = d.state.At
	}
	return s.storeSwitch(ctx, d, false)
}

// skip resumes a trigger without the entries up to now. That goes by their time, so it
// includes those of past deadlines that no partition has noticed yet.
func (s *Service) skip(ctx context.Context, d *stored) error {
	evaluation, err := s.conn.Definitions().Evaluation(ctx)
	switch {
	case err != nil:
		return err
	case d.Destination.Mode != preset.Trigger:
		return control.Refusef(control.CodeInvalid, "%s is not a trigger: a mirror that skipped transitions would keep the wrong members", d.Destination.Name)
	case evaluation < pause.SkipEvaluation:
		return control.Refusef(control.CodeInvalid, "nodes before 0.3.0 would send the skipped entries: start a newer node first, or delete the trigger and apply it again")
	}
	if d.state.SkipUntil, err = s.serverTime(ctx); err != nil {
		return err
	}
	return s.storeSwitch(ctx, d, false)
}

func (s *Service) serverTime(ctx context.Context) (time.Time, error) {
	stream, err := s.js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return time.Time{}, fmt.Errorf("read the servers' clock: %w", err)
	}
	return stream.CachedInfo().TimeStamp, nil
}

func (s *Service) storeSwitch(ctx context.Context, d *stored, paused bool) error {
	data, err := json.Marshal(pause.Switch{Created: d.Created, Paused: paused, At: time.Now(), SkipUntil: d.state.SkipUntil})
	if err != nil {
		return err
	}
	return s.conn.Records(pause.Records).Put(ctx, d.Destination.Name, data)
}

// heldBack reports whether the receiver's responses keep a destination from
// sending. A report of an earlier revision does not count: a restart is under way.
func (s *Service) heldBack(ctx context.Context, d *stored) (bool, error) {
	in, err := inspect(ctx, s.js)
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

const (
	restoreReason = "a restore paused it, because its entries may have been sent or cancelled since the backup: resend any lost events; then "
	// webhookRestoreAdvice is a webhook's [Status.restoreAdvice].
	webhookRestoreAdvice = restoreReason + "`usher webhooks FILE --skip` drops the triggers' entries up to now, and `--resume` sends what is pending"
)

// restoreAdvice says how to end the pause that a restore began for a stored destination.
func (s *Status) restoreAdvice(now time.Time) string {
	if s.Mode == preset.Trigger {
		return restoreReason + s.RestoreChoice(now)
	}
	return restoreReason + fmt.Sprintf("run `usher destinations resume %s`. Without those events, delete the mirror and apply it again without `from: members`", s.Name)
}

// readSwitch applies a webhook's skipKey, and reports whether a restore has paused it.
func (e *Engine) readSwitch(info *jetstream.ConsumerInfo) (paused bool) {
	if until, err := time.Parse(time.RFC3339Nano, info.Config.Metadata[skipKey]); err == nil {
		e.filter.skipUntil.Store(until.UnixMilli())
	}
	if info.Config.Metadata[bus.RestoredKey] == "" {
		return false
	}
	// A mirror that ran under 0.3.0 keeps the mark, but has reported another state since.
	return e.cfg.Destination.Mode == preset.Trigger || readReport(&info.Config).State == StatePaused
}

// Resume ends the pause that a restore began for a webhook, and returns the number of its pending
// transitions. With skip, which leaves a mirror as it is, a trigger drops the entries up to now. It returns
// control.ErrUnchanged if there is nothing to do.
func (e *Engine) Resume(ctx context.Context, skip bool) (pending uint64, err error) {
	consumer, _, err := e.consumer(ctx)
	if err != nil {
		return 0, err
	}
	info := consumer.CachedInfo()
	until := info.Config.Metadata[skipKey]
	switch trigger := e.cfg.Destination.Mode == preset.Trigger; {
	case skip && trigger:
		until = info.TimeStamp.Format(time.RFC3339Nano)
	case skip || !e.readSwitch(info):
		return 0, control.ErrUnchanged
	case !trigger:
		until = info.Config.Metadata[bus.RestoredKey]
	}
	return info.NumPending + uint64(info.NumAckPending), e.storeResumed(ctx, consumer, until)
}

// storeResumed removes a webhook's restore mark and sets its skipKey. NATS has no conditional update of a consumer, so a
// running process can undo that with a configuration that it read up to leaseFor earlier. It is then repeated.
func (e *Engine) storeResumed(ctx context.Context, consumer jetstream.Consumer, until string) (err error) {
	info := consumer.CachedInfo()
	before, running := maps.Clone(info.Config.Metadata), !catalog.Unattended(info)
	for stored := time.Now(); ; {
		if metadata := info.Config.Metadata; metadata[skipKey] == before[skipKey] && metadata[bus.RestoredKey] == before[bus.RestoredKey] {
			r := readReport(&info.Config)
			r.State = StateRunning
			metadata[reportKey], metadata[skipKey] = r.encode(), until
			delete(metadata, bus.RestoredKey)
			if _, err := e.js.UpdateConsumer(ctx, subject.StreamTransitions, info.Config); err != nil {
				return err
			}
			stored = time.Now()
		}
		if !running || time.Since(stored) > leaseFor {
			return nil
		}
		if err := retry.Sleep(ctx, recoveryPollEvery); err != nil {
			return err
		}
		if info, err = consumer.Info(ctx); err != nil {
			return err
		}
	}
}
