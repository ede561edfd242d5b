package destination

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/workers"
	"github.com/usher-audiences/usher/internal/wire/pause"
)

// ServiceConfig describes a Service. The zero value allows no secret and no
// private address.
type ServiceConfig struct {
	// Open returns a destination's sender, with this node's secrets.
	Open func(preset.Config) (preset.Sender, error)
	// Secrets are the stored secrets, with this node's key. Default: none.
	Secrets *secret.Store
	// Recipient reads a recipient within this node. Without it, no destination on a channel runs.
	Recipient func(context.Context, RecipientRequest) (*Recipient, error)
	// ModelSyncs returns the sync of each model. Without it, no trigger waits for a stale sync, and no status names one.
	ModelSyncs func(context.Context) (map[string]control.ModelSync, error)
	// Peers returns the IDs of the cluster's nodes, in a stable order. Default: none.
	Peers func() []string
	// Self returns this node's ID among them. Default: none.
	Self   func() string
	Logger *slog.Logger // default: none
}

// Service runs and manages the stored destinations. Statuses, Pause and Resume
// also work on an operator's connection; Run and Redrive are for nodes.
type Service struct {
	id       string // in announcements
	conn     *bus.Conn
	js       jetstream.JetStream
	control  *control.Service
	open     func(preset.Config) (preset.Sender, error)
	peers    func() []string
	self     func() string
	host     *host
	jobs     *nodeJobs
	hub      *workers.Hub
	history  *history
	log      *slog.Logger
	parsed   parseCache
	listed   atomic.Pointer[listing]
	rates    sync.Map // a *channelRate by its name
	redriven redriven
	rules    atomic.Pointer[revisionRules]
	loads    loads
	models   *modelCache
	waiting  waitingCache

	recipient func(context.Context, RecipientRequest) (*Recipient, error)
}

// NewService returns a service. It starts nothing.
func NewService(conn *bus.Conn, cfg ServiceConfig) *Service {
	s := &Service{conn: conn, peers: cfg.Peers, recipient: cfg.Recipient, host: newHost(), log: cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))}
	s.id = rand.Text()
	s.self = cfg.Self
	s.jobs = newNodeJobs()
	s.redriven = redriven{publish: s.announce, until: make(map[uint64]time.Time)}
	s.waiting.counts = make(map[string]*waitingCount)
	if s.self == nil {
		s.self = func() string { return "" }
	}
	s.js, _ = jetstream.New(conn.NATS()) // only an option can fail
	s.control = control.New(conn, control.Config{Logger: s.log})
	s.history = &history{definitions: conn.Definitions(), versions: make(map[usher.AudienceKey][]*version)}
	s.models = &modelCache{definitions: conn.Definitions(), readSyncs: cfg.ModelSyncs, byRevision: make(map[uint64]*modelRules)}
	if s.peers == nil {
		s.peers = func() []string { return nil }
	}
	if cfg.Open == nil {
		cfg.Open = func(d preset.Config) (preset.Sender, error) { return catalog.Open(d, outbound.Policy{}) }
	}
	s.hub = workers.NewHub(conn.NATS(), s.hasGroup)
	s.open = func(d preset.Config) (preset.Sender, error) {
		if d.To == preset.Workers {
			return s.hub.Sender(&d), nil
		}
		d.Store = cfg.Secrets
		return cfg.Open(d)
	}
	return s
}

// stored is a stored destination.
type stored struct {
	Config
	state   pause.Switch
	invalid error // this build cannot read the document

	channelState pause.Switch // zero without a channel
	awaitsForms  bool         // it sends JSON only because of the installation's level
	needs        triggerNeeds
}

func (s *Service) load(ctx context.Context, r *control.Resource) (d *stored, err error) {
	d = &stored{Config: Config{host: s.host, redriven: &s.redriven, service: s, rule: r.Rule, control: s.control}}
	d.version = r.Version
	d.updated = r.Updated
	d.position = r.Position()
	d.reach = r.Reach
	channel, err := s.channelOf(ctx, r.Channel)
	if err != nil {
		return nil, err
	}
	d.Destination, d.invalid = s.parsed.parse(r, channel.Spec)
	d.Destination.Name = r.Name
	d.Created = r.Created
	d.Since = r.Created
	d.Logger = s.log
	d.needs = triggerNeeds{require: d.Destination.Require, all: slices.Concat(r.Needs, channel.Needs)}
	if !r.Start.IsZero() && d.Destination.Mode != preset.Trigger {
		d.Since = r.Start
	}
	if d.state, err = s.loadSwitch(ctx, d); err != nil {
		return nil, err
	}
	if d.channelState, err = s.loadChannelSwitch(ctx, r.Channel, channel.Created); err != nil {
		return nil, err
	}
	d.Revision = fmt.Sprintf("%d-%d", r.Version, d.state.At.UnixNano())
	if r.Channel != "" {
		d.Revision += fmt.Sprint("-", channel.Version)
		d.rate = s.rateOf(&d.Destination)
		d.channelUpdated = channel.Updated
	}
	if at := d.channelState.At; !at.IsZero() {
		d.Revision += fmt.Sprint("-", at.UnixNano())
	}
	return d, s.followLevel(ctx, d)
}

// followLevel makes a destination that wants a form send one, if the installation's level has forms.
func (s *Service) followLevel(ctx context.Context, d *stored) error {
	if !catalog.WantsForm(&d.Destination) {
		return nil
	}
	at, err := s.conn.Definitions().Level(ctx)
	if err != nil {
		return err
	}
	d.Destination.Form = at.SendsForms()
	d.awaitsForms = !at.SendsForms()
	return nil
}

// finalizedSince reports whether `usher finalize` has changed one of the destinations since they were loaded. It
// leaves a failed read to the next call.
func (s *Service) finalizedSince(ctx context.Context, loaded []*stored) bool {
	if !slices.ContainsFunc(loaded, func(d *stored) bool { return d.awaitsForms }) {
		return false
	}
	at, err := s.conn.Definitions().Level(ctx)
	return err == nil && at.SendsForms()
}

// find returns a stored destination. Statuses also lists webhooks, so the
// error for a webhook's name says how to manage it.
func (s *Service) find(ctx context.Context, name string) (*stored, error) {
	r, err := s.control.Resource(ctx, catalog.Kind, name)
	if control.CodeOf(err) == control.CodeNotFound {
		webhooks, _ := Webhooks(ctx, s.conn.NATS()) // only for the hint
		if slices.ContainsFunc(webhooks, func(w Status) bool { return w.Name == name }) {
			return nil, control.Refusef(control.CodeNotFound,
				"%s is a webhook, not a stored destination: stop or start `usher webhooks FILE`, and redrive with its --parked", name)
		}
	}
	if err != nil {
		return nil, err
	}
	return s.load(ctx, r)
}

// listing is the stored destinations as of some revisions: of their documents, switches and channels.
type listing struct {
	revisions [3]uint64
	all       []*stored
}

// revisions returns those of a [listing]. They are zero if no destination was ever stored.
func (s *Service) revisions(ctx context.Context) (none [3]uint64, err error) {
	documents, err := s.control.ResourcesRevision(ctx, catalog.Kind)
	if err != nil || documents == 0 {
		return none, err
	}
	switches, err := s.conn.Records(pause.Records).Latest(ctx)
	if err != nil {
		return none, err
	}
	channels, err := s.control.ResourcesRevision(ctx, control.KindChannel)
	return [3]uint64{documents, switches, channels}, err
}

// all returns the stored destinations by name. Callers share them, and must not change them.
func (s *Service) all(ctx context.Context) ([]*stored, error) {
	revisions, err := s.revisions(ctx)
	if err != nil || revisions == [3]uint64{} {
		return nil, err
	}
	now := &listing{revisions: revisions}
	if before := s.listed.Load(); before != nil && before.revisions == now.revisions && !s.finalizedSince(ctx, before.all) {
		return slices.Clone(before.all), nil
	}
	resources, err := s.control.Resources(ctx, catalog.Kind)
	if err != nil {
		return nil, err
	}
	s.parsed.retain(resources)
	now.all = make([]*stored, len(resources))
	for i := range resources {
		if now.all[i], err = s.load(ctx, &resources[i]); err != nil {
			return nil, err
		}
	}
	s.listed.Store(now)
	return slices.Clone(now.all), nil
}

// Statuses returns the stored destinations and then the webhooks, each by name.
func (s *Service) Statuses(ctx context.Context) ([]Status, error) {
	statuses, _, err := s.Overview(ctx)
	return statuses, err
}

// Overview returns the [Service.Statuses], and the number of [Consumers].
func (s *Service) Overview(ctx context.Context) (statuses []Status, consumers int, err error) {
	in, err := inspect(ctx, s.js)
	if err != nil {
		return nil, 0, err
	}
	statuses, err = s.statuses(ctx, in)
	return statuses, len(in.clients), err
}

func (s *Service) statuses(ctx context.Context, in *inspector) ([]Status, error) {
	all, err := s.all(ctx)
	if err != nil {
		return nil, err
	}
	statuses := make([]Status, len(all))
	for i, d := range all {
		if statuses[i], err = in.stored(ctx, d); err != nil {
			return nil, err
		}
		if name := d.Destination.Name; d.group() {
			statuses[i].Workers = s.loads.sum(time.Now(), name, s.ownWorkers(name))
		}
	}
	s.markPausedRules(ctx, statuses)
	if err := s.markAwaitedRows(ctx, all, statuses); err != nil { // as in markPausedRules
		s.log.Debug("the triggers' states ignore their models", "err", err)
	}
	webhooks, err := in.webhooks(ctx)
	for i, d := range all { // last, because a count may use up ctx
		if d.invalid != nil {
			continue
		}
		if d.campaign() {
			s.addWaiting(ctx, d, &statuses[i])
		}
		if d.state.Restored {
			statuses[i].Problem = statuses[i].restoreAdvice(in.now)
		}
	}
	return slices.Concat(statuses, webhooks), err
}

func (in *inspector) stored(ctx context.Context, d *stored) (Status, error) {
	cfg := &d.Destination
	s := Status{Name: cfg.Name, Kind: KindStored, Audience: cfg.Audience, Channel: cfg.Channel, To: cfg.To, Mode: cfg.Mode, State: StateStopped, Restored: d.state.Restored}
	s.MaxAgeSeconds, s.RuleRevision = cfg.MaxAge.Seconds(), d.rule.Revision
	s.Paused, s.ChannelPaused = d.state.Paused, d.channelState.Paused
	if d.invalid != nil {
		s.Problem = d.invalid.Error()
		return s, nil //nolint:nilerr // the status reports it
	}
	info, err := in.consumer(ctx, d.durable())
	if err != nil {
		return s, err
	}
	s.NoConsumer = info == nil
	if info != nil {
		if err := in.fill(ctx, &s, info); err != nil {
			return s, err
		}
		r := readReport(&info.Config)
		switch {
		case s.State == StateStopped:
			s.Problem = r.Problem
		case cfg.FromMembers && info.Config.Metadata[beganKey] == "":
			s.Problem = catalog.LateFromMembers
		}
		if s.State == StateDisabled && r.Revision != d.Revision {
			s.State = StateRunning
		}
	} else if in.now.Sub(d.updated) > 2*restartWaitMax {
		s.Problem = fmt.Sprintf("%s has %d consumers, but none for this destination: %s", subject.StreamTransitions, in.count, consumerAdvice)
	}
	if d.paused() {
		s.State = StatePaused
	}
	changed := slices.MaxFunc([]time.Time{d.updated, d.state.At, d.channelState.At}, time.Time.Compare)
	s.Starting = s.State == StateStopped && s.Problem == "" && in.now.Sub(changed) <= 2*restartWaitMax
	return s, nil
}

// Redrive calls [Engine.Redrive] for a stored destination, even a paused one. It refuses while its channel is paused.
func (s *Service) Redrive(ctx context.Context, name string, tried ...uint64) (Redriven, error) {
	d, err := s.find(ctx, name)
	if err != nil {
		return Redriven{}, err
	}
	if d.channelState.Paused {
		return Redriven{}, control.Refusef(control.CodeInvalid, "channel %s is paused: resume it before you redrive %s", d.Destination.Channel, name)
	}
	result, err := s.delegate(ctx, d, task{Tried: tried})
	switch {
	case err != nil:
		return Redriven{}, err
	case result != nil:
		result.Redriven.tried = result.Tried
		return result.Redriven, nil
	}
	return s.redriveHere(ctx, d, tried)
}

func (s *Service) engine(d *stored) (e *Engine, err error) {
	if d.invalid != nil {
		return nil, d.invalid
	}
	cfg := d.Config
	if cfg.Destination.Channel != "" && s.recipient == nil {
		return nil, errors.New("only a node can send on a channel")
	}
	if cfg.Sender, err = s.open(cfg.Destination); err != nil {
		return nil, err
	}
	if e, err = New(s.conn.NATS(), cfg); err == nil {
		e.outcomes = s.outcomeLog(e.durable)
		e.filter.outcomes = e.outcomes
		e.filter.rows = s.newRowGate(d)
		e.filter.skipUntil.Store(d.skipUntil())
		e.names = newRenamer(s.history, &cfg)
		e.filter.read = e.names.reader(e.filter.read)
		if cfg.group() {
			e.jobs = s.jobs.of(cfg.generation())
		}
		if cfg.Destination.Channel != "" {
			e.filter.recipient = s.recipient
		}
	}
	return e, err
}

// parseCache keeps the parsed form of each stored destination, because parsing compiles
// its formulas. Callers share the maps and slices of a Config, and must not change them.
type parseCache struct {
	mu     sync.Mutex
	byName map[string]parsed
}

type parsed struct {
	spec, channel []byte
	cfg           preset.Config
	err           error
}

func (c *parseCache) parse(r *control.Resource, channel []byte) (preset.Config, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.byName[r.Name]
	if !ok || !bytes.Equal(p.spec, r.Spec) || !bytes.Equal(p.channel, channel) {
		p.spec, p.channel = r.Spec, channel
		p.cfg, p.err = catalog.Parse(catalog.Kind+"/"+r.Name, r.Spec)
		if p.cfg.Channel != "" {
			p.cfg, p.err = catalog.OnChannel(p.cfg, channel)
		}
		if c.byName == nil {
			c.byName = make(map[string]parsed)
		}
		c.byName[r.Name] = p
	}
	return p.cfg, p.err
}

// retain drops the destinations that were deleted. The resources are sorted by name.
func (c *parseCache) retain(resources []control.Resource) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byName, func(name string, _ parsed) bool {
		_, found := slices.BinarySearchFunc(resources, name, func(r control.Resource, name string) int { return strings.Compare(r.Name, name) })
		return !found
	})
}
