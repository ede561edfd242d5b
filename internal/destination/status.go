package destination

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/backlog"
	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// Kind distinguishes stored destinations from webhooks.
type Kind string

// The kinds.
const (
	KindStored  Kind = "stored"  // the nodes
	KindWebhook Kind = "webhook" // usher webhooks FILE
)

// Status is a destination's progress.
type Status struct {
	Name     string            `json:"name"`
	Kind     Kind              `json:"kind" enum:"stored,webhook" doc:"The nodes run a stored destination, and usher webhooks runs a webhook."`
	Audience usher.AudienceKey `json:"audience,omitempty" doc:"Absent for all audiences."`
	Channel  string            `json:"channel,omitempty" doc:"The channel that it sends through."`
	To       string            `json:"to,omitempty" doc:"The preset of a stored destination."`
	Mode     preset.Mode       `json:"mode,omitempty"`
	State    State             `json:"state" enum:"running,throttled,outage,blocked,disabled,paused,stopped"`
	Problem  string            `json:"problem,omitempty" doc:"Why it is stopped or paused, or a setting without effect."`
	Restored bool              `json:"restored,omitempty" doc:"A restore has paused it. Resume it, or skip a trigger's entries."`

	Paused        bool   `json:"paused,omitempty" doc:"The stored destination itself is paused, whether or not its channel is."`
	ChannelPaused bool   `json:"channelPaused,omitempty" doc:"Its channel is paused."`
	Starting      bool   `json:"starting,omitempty" doc:"It is stopped, but was changed or resumed so recently that a node may be about to run it."`
	RuleRevision  uint64 `json:"ruleRevision,omitempty" doc:"A trigger sends nothing until this revision of the definitions is live."`

	Follows     usher.AudienceKey `json:"follows,omitempty" doc:"The audience from which a campaign was launched, and which its own audience follows."`
	SuspendedBy usher.AudienceKey `json:"suspendedBy,omitempty" doc:"The followed audience that is paused or a shadow, so that the campaign sends nothing."`

	MaxAgeSeconds float64 `json:"maxAgeSeconds,omitempty" doc:"A stored trigger skips the entries that have waited longer."`

	Pending     uint64  `json:"pending" doc:"Transitions that are not yet delivered, skipped or dead-lettered."`
	LagSeconds  float64 `json:"lagSeconds" doc:"The age of the oldest pending transition."`
	DeadLetters uint64  `json:"deadLetters" doc:"Dead letters that wait for a redrive."`
	Counts

	Waiting        uint64    `json:"waiting,omitempty" doc:"A campaign's messages that wait for their sending hours, up to a minute ago."`
	WaitingUntil   time.Time `json:"waitingUntil,omitzero" doc:"When the first of them is due, or was."`
	WaitingUnknown bool      `json:"waitingUnknown,omitempty" doc:"The waiting messages could not be counted."`

	Hold *intake.Hold `json:"hold,omitempty" doc:"Set while a gap holds the oldest pending entry of a running trigger."`

	Awaits *RowsWait `json:"awaits,omitempty" doc:"Set while a stored trigger sends nothing until a sync has loaded a model."`

	Workers *Workers `json:"workers,omitempty" doc:"A group's workers at all nodes, up to a second ago. Absent unless a node has counted them."`

	NoConsumer bool `json:"noConsumer,omitempty" doc:"It has no consumer, so pending and lagSeconds are unknown."`

	rulePaused bool // it is a campaign whose audience is paused or suspended

	mayLackMembers bool // see [mayLackMembers]
}

// States returns every state.
func States() []State {
	return []State{StateRunning, StateThrottled, StatePaused, StateOutage, StateBlocked, StateDisabled, StateStopped}
}

// inspector reads statuses. It needs an operator's permissions.
type inspector struct {
	js        jetstream.JetStream
	consumers map[string]*jetstream.ConsumerInfo // of the transitions, by name
	clients   []*jetstream.ConsumerInfo          // the durable ones of no destination
	count     int                                // of all consumers of the transitions
	listed    int                                // of those that responded
	now       time.Time                          // by the servers' clock
	parked    jetstream.Stream                   // nil until it is needed
	stream    jetstream.StreamState              // of the transitions
	gaps      func() *intake.State
}

func inspect(ctx context.Context, js jetstream.JetStream) (*inspector, error) {
	stream, err := js.Stream(ctx, subject.StreamTransitions)
	if err != nil {
		return nil, fmt.Errorf("open the transitions: %w", err)
	}
	in := &inspector{js: js, stream: stream.CachedInfo().State, consumers: make(map[string]*jetstream.ConsumerInfo)}
	in.gaps = sync.OnceValue(func() *intake.State { return intake.Read(ctx, js, in.now) })
	in.count, in.now = stream.CachedInfo().State.Consumers, stream.CachedInfo().TimeStamp
	if in.count == 0 {
		return in, nil
	}
	list := stream.ListConsumers(ctx)
	for info := range list.Info() {
		in.listed++
		if info.Config.Metadata[reportKey] != "" {
			in.consumers[info.Name] = info
		} else if info.Config.Durable != "" {
			in.clients = append(in.clients, info)
		}
	}
	if err := list.Err(); err != nil {
		return nil, fmt.Errorf("list the consumers: %w", err)
	}
	return in, nil
}

// consumer returns a destination's consumer, or nil if it has none. A cluster's list leaves out the consumers
// that are electing a leader, so only a complete list shows that one does not exist.
func (in *inspector) consumer(ctx context.Context, durable string) (info *jetstream.ConsumerInfo, err error) {
	info = in.consumers[durable]
	if info != nil || in.listed >= in.count {
		return info, nil
	}
	c, err := in.js.Consumer(ctx, subject.StreamTransitions, durable)
	switch {
	case err == nil:
		info = c.CachedInfo()
	case !errors.Is(err, jetstream.ErrConsumerNotFound):
		return nil, fmt.Errorf("the consumer %s does not respond, as during an election in NATS: %w", durable, err)
	}
	return info, nil
}

// Webhooks returns the status of the destinations of webhooks files, by name. It
// needs an operator's permissions.
func Webhooks(ctx context.Context, nc *nats.Conn) ([]Status, error) {
	js, _ := jetstream.New(nc) // only an option can fail
	in, err := inspect(ctx, js)
	if err != nil {
		return nil, err
	}
	return in.webhooks(ctx)
}

func (in *inspector) webhooks(ctx context.Context) ([]Status, error) {
	var all []Status
	for durable, info := range in.consumers {
		if strings.HasPrefix(durable, storedPrefix) {
			continue
		}
		name, audience, _ := strings.Cut(durable, "_")
		s := Status{Name: name, Kind: KindWebhook, Audience: usher.AudienceKey(audience)}
		if err := in.fill(ctx, &s, info); err != nil {
			return nil, err
		}
		s.Restored = s.State == StatePaused
		if s.Restored {
			s.Problem = webhookRestoreAdvice
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b Status) int {
		return strings.Compare(a.Name+" "+string(a.Audience), b.Name+" "+string(b.Audience))
	})
	return all, nil
}

// fill adds the figures of a destination's consumer.
func (in *inspector) fill(ctx context.Context, s *Status, info *jetstream.ConsumerInfo) (err error) {
	r := readReport(&info.Config)
	s.Counts, s.State = r.Counts, r.State
	s.mayLackMembers = mayLackMembers(info)
	if catalog.Unattended(info) {
		s.State = StateStopped
	}
	s.Pending = info.NumPending + uint64(info.NumAckPending)
	if s.Pending > 0 {
		oldest, err := in.oldestPending(ctx, info)
		if err != nil {
			return err
		}
		if oldest != nil {
			lag := min(info.TimeStamp.Sub(oldest.stored), info.TimeStamp.Sub(info.Created))
			s.LagSeconds = max(lag.Round(time.Millisecond).Seconds(), 0)
		}
		isTrigger := s.Mode == preset.Trigger || r.Trigger
		isPaused := s.Paused || s.ChannelPaused
		if oldest != nil && isTrigger && s.State == StateRunning && !isPaused {
			s.Hold = holdOf(oldest, s.maxAge(), in.gaps)
		}
	}
	if s.DeadLetters, err = in.deadLetters(ctx, info.Name); err != nil {
		return fmt.Errorf("count the dead letters of %s: %w", s.Name, err)
	}
	return nil
}

// oldestPending returns a consumer's first transition that is not acknowledged, or nil.
func (in *inspector) oldestPending(ctx context.Context, info *jetstream.ConsumerInfo) (*record, error) {
	m, err := backlog.Oldest(ctx, in.js.Conn(), &in.stream, info)
	if err != nil {
		return nil, fmt.Errorf("read the oldest pending transition: %w", err)
	}
	return recordOf(m), nil
}

// deadLetters counts the advisories that no redrive has acknowledged.
func (in *inspector) deadLetters(ctx context.Context, durable string) (n uint64, err error) {
	if in.parked == nil {
		if in.parked, err = in.js.Stream(ctx, subject.StreamParked); err != nil {
			return 0, err
		}
	}
	stream := in.parked
	if stream.CachedInfo().State.Msgs == 0 {
		return 0, nil
	}
	consumer, err := stream.Consumer(ctx, durable)
	if err == nil {
		return consumer.CachedInfo().NumPending + uint64(consumer.CachedInfo().NumAckPending), nil
	}
	if !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return 0, err
	}
	for _, advisories := range subject.ParkedBy(durable) {
		info, err := stream.Info(ctx, jetstream.WithSubjectFilter(advisories))
		if err != nil {
			return 0, err
		}
		n += info.State.Subjects[advisories]
	}
	return n, nil
}

// WithoutWebhookNames replaces the webhooks with one unnamed sum, in the worst of
// their states. A subscriber who knows a webhook's name can read its consumer.
func WithoutWebhookNames(all []Status) []Status {
	var stored []Status
	sum := Status{Kind: KindWebhook, State: StateRunning}
	for i := range all {
		s := &all[i]
		if s.Kind == KindStored {
			public := *s
			public.Problem, public.LastError = "", "" // they may name a node's secrets and files
			public.Awaits = nil                       // it names private columns
			stored = append(stored, public)
			continue
		}
		if slices.Index(States(), s.State) > slices.Index(States(), sum.State) {
			sum.State = s.State
		}
		sum.Pending += s.Pending
		sum.LagSeconds = max(sum.LagSeconds, s.LagSeconds)
		sum.DeadLetters += s.DeadLetters
		sum.add(&s.Counts)
	}
	if len(stored) < len(all) {
		stored = append(stored, sum)
	}
	return stored
}

func (c *Counts) add(other *Counts) {
	c.Delivered += other.Delivered
	c.Failures += other.Failures
	c.Throttled += other.Throttled
	c.DeadLettered += other.DeadLettered
	c.Gaps += other.Gaps
	for reason, n := range other.Skipped {
		if c.Skipped == nil {
			c.Skipped = make(map[Skip]uint64)
		}
		c.Skipped[reason] += n
	}
}
