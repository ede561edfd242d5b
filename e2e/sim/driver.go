package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// sentTransfer is a transfer from one key to another.
type sentTransfer struct {
	from, to membership.UserKey
	position membership.Position
	payload  []byte
}

// driver feeds a log straight to user states, without a partition machine or a bus.
type driver struct {
	source     *generate.Source
	cfg        session.Config
	sets       map[uint64]*rules.RuleSet
	current    *rules.RuleSet
	revision   uint64
	at         int64
	scratch    *rules.Evaluator
	sessions   map[membership.UserKey]*session.Session
	keys       []membership.UserKey
	inputs     []loggedInput // all events and trait updates, for a backfill
	counts     map[string]uint64
	replays    int // rule changes that needed a backfill
	deliveries []delivery
	long       partition.LongSessions
	// transfers gives a message's transfers the sequences after it, as if they were logged.
	transfers bool
	// logged says that the log has the transfer messages. Sent transfers are then only recorded in sent.
	logged    bool
	sentAt    int64 // the sender's log time of the current transfer
	sent      []sentTransfer
	open      *openLinks       // nil unless logged
	remote    []remoteBackfill // found by backfills, for other partitions' logs
	partition int
	rules     []byte                  // the latest rules message; nil if backfills may read the whole log
	pending   []rules.EncodedTransfer // transfers that are not delivered yet
	// skips, if not nil, may replace a key's state instead of the step of a rule change.
	skips func(s *session.Session, change rules.Input) bool
	// stepped, if not nil, checks a state after each of its steps.
	stepped func(s *session.Session, out *session.Output) error
	// redate, if not nil, returns an input as a revision's backfill reads it.
	redate func(revision uint64, in rules.Input) rules.Input
	order  int // of the current message's next transition

	transitions []membership.Published
	heldOut     []audit.HeldOut
	rejected    []audit.Rejected
}

// delivery is one input to a user state, with the transitions that it caused.
type delivery struct {
	key         membership.UserKey
	input       rules.Input
	transitions []membership.Transition
}

// newDriver compiles the revisions and returns a driver. source decides when a user state is encoded and
// decoded again, and when it gets a tick first; with nil, neither happens.
func newDriver(source *generate.Source, cfg session.Config, revisions map[uint64][]audience.Versioned) (*driver, error) {
	sets, err := compileAll(revisions)
	if err != nil {
		return nil, err
	}
	return newDriverOf(source, cfg, sets), nil
}

// newDriverOf is newDriver for the result of [compileAll], which drivers may share.
func newDriverOf(source *generate.Source, cfg session.Config, sets map[uint64]*rules.RuleSet) *driver {
	return &driver{
		source: source, cfg: cfg, sets: sets, current: sets[0], scratch: rules.NewEvaluator(),
		sessions: make(map[membership.UserKey]*session.Session), counts: make(map[string]uint64),
	}
}

// compileAll compiles the revisions, including the empty revision 0.
func compileAll(revisions map[uint64][]audience.Versioned) (map[uint64]*rules.RuleSet, error) {
	return compileAt(nil, revisions)
}

// compileAt is compileAll with the revisions' levels. A missing one is the newest.
func compileAt(levels map[uint64]level.Level, revisions map[uint64][]audience.Versioned) (map[uint64]*rules.RuleSet, error) {
	sets := make(map[uint64]*rules.RuleSet)
	for revision := range uint64(len(revisions) + 1) {
		set, err := rules.CompileAt(rules.EvaluationVersion, cmp.Or(levels[revision], level.Newest), revision, revisions[revision])
		if err != nil {
			return nil, fmt.Errorf("revision %d: %w", revision, err)
		}
		sets[revision] = set
	}
	return sets, nil
}

// read applies one message of the log, and the transfers that it causes.
func (d *driver) read(m *audit.Message, revision uint64) error {
	if err := d.apply(m, revision); err != nil {
		return err
	}
	return d.deliverPending(m)
}

func (d *driver) apply(m *audit.Message, revision uint64) error {
	stored := partition.Message{Kind: m.Kind, Time: m.Time, Payload: m.Payload}
	d.at = partition.LogTime(d.at, &stored)
	in := rules.Input{At: d.at, Seq: m.Seq, Partition: d.partition}
	stored.Encoding, stored.PublishID, stored.WholeOnly = m.Encoding, m.PublishID, m.WholeOnly
	in.WholeOnly = m.WholeOnly
	if u := stored.Oversized(d.current); u != nil && d.current.Withdrawals(u) != nil {
		return d.applyTraits(u, in, &stored)
	}
	switch m.Kind {
	case subject.KindRules:
		d.rules = m.Payload
		return d.change(in, revision)
	case subject.KindTick:
		return d.tick(m.Seq)
	case subject.KindTraits:
		u, err := rules.DecodeTraits(m.Payload, m.Encoding)
		if err != nil {
			return d.reject(m.Seq, err)
		}
		return d.applyTraits(u, in, &stored)
	default:
		e, err := d.current.DecodeEvent(m.Payload, m.Encoding)
		if err != nil {
			return d.reject(m.Seq, err)
		}
		e.SetPublishID(m.PublishID, m.Payload)
		e.Timestamp = partition.Occurred(e.Timestamp, d.at, &stored)
		in.Kind, in.Event = rules.EventInput, e
		if panicInjected(in) {
			in.Event = nil
		}
		d.inputs = append(d.inputs, loggedInput{key: e.Key, input: in})
		return d.step(e.Key, in)
	}
}

func (d *driver) applyTraits(u *rules.TraitUpdate, in rules.Input, stored *partition.Message) error {
	u.Timestamp = partition.Occurred(u.Timestamp, d.at, stored)
	in.Kind, in.Traits = rules.TraitsInput, u
	d.inputs = append(d.inputs, loggedInput{key: u.Key, input: in})
	return d.step(u.Key, in)
}

func (d *driver) change(in rules.Input, revision uint64) error {
	read := loggedInput{input: in, change: revision}
	if revision <= d.revision {
		d.inputs = append(d.inputs, read)
		return nil
	}
	backfills := d.backfills(in, d.sets[revision])
	d.inputs = append(d.inputs, read)
	d.revision, d.current = revision, d.sets[revision]
	in.Kind, in.Rules = rules.RulesInput, d.current
	for _, key := range d.keys {
		if backfills != nil {
			in.Backfill = backfills.Of(key)
		}
		if d.skips != nil && d.skips(d.sessions[key], in) {
			continue
		}
		if err := d.step(key, in); err != nil {
			return err
		}
	}
	return nil
}

// tick fires the due deadlines of every key.
func (d *driver) tick(seq uint64) error {
	for _, key := range d.keys {
		if d.sessions[key].Next() > d.at {
			continue
		}
		if err := d.step(key, rules.Input{Kind: rules.TickInput, At: d.at, Seq: seq - 1}); err != nil {
			return err
		}
	}
	return nil
}

func (d *driver) reject(seq uint64, err error) error {
	var r *membership.Rejection
	if !errors.As(err, &r) {
		return fmt.Errorf("message %d: %w", seq, err)
	}
	d.rejected = append(d.rejected, audit.Rejected{Seq: seq, Reason: r.Reason})
	return nil
}

// step applies an input to a key's state, which it sometimes encodes and decodes first.
func (d *driver) step(key membership.UserKey, in rules.Input) error {
	switch t := in.Transfer; {
	case t == nil || t.Recalled || t.Kind == rules.ErasureTransfer:
	case t.Kind == rules.CopyTransfer:
		d.inputs = append(d.inputs, loggedInput{key: key, input: in, sentAt: d.sentAt})
	case d.logged || t.Kind == rules.LinkTransfer:
		head, err := rules.DecodeHead(d.current.AppendTransfer(nil, in.Transfer))
		if err != nil {
			return err
		}
		came := in
		came.Transfer = head
		d.inputs = append(d.inputs, loggedInput{key: key, input: came, sentAt: d.sentAt})
	}
	s := d.sessions[key]
	if s == nil {
		s = session.New(key, d.current, d.cfg)
		d.sessions[key] = s
		d.keys = append(d.keys, key)
	} else if d.source != nil && d.source.IntN(4) == 0 {
		loaded, err := session.Decode(key, s.Encode(nil), s.Rules(), d.cfg)
		if err != nil {
			return fmt.Errorf("decode %q: %w", key, err)
		}
		s, d.sessions[key] = loaded, loaded
	}
	if d.source != nil && in.Kind != rules.TickInput && s.Next() <= in.At && d.source.IntN(2) == 0 {
		if err := d.deliver(s, rules.Input{Kind: rules.TickInput, At: in.At, Seq: in.Seq - 1}); err != nil {
			return err
		}
	}
	return d.deliver(s, in)
}

func (d *driver) deliver(s *session.Session, in rules.Input) error {
	out, err := s.Step(d.scratch, in)
	expected := []string{membership.ReasonPlaceholder, membership.ReasonReservedKey, membership.ReasonTooLarge}
	if r := (*membership.Rejection)(nil); errors.As(err, &r) && slices.Contains(expected, r.Reason) {
		return d.reject(in.Seq, err)
	}
	if err != nil {
		return fmt.Errorf("step %q at %d seq %d: %w", s.Key(), in.At, in.Seq, err)
	}
	if out.Skipped {
		return fmt.Errorf("step %q at %d seq %d was skipped", s.Key(), in.At, in.Seq)
	}
	if d.open != nil {
		if err := d.open.check(s, d.scratch, &in, &out); err != nil {
			return err
		}
	}
	if d.stepped != nil {
		if err := d.stepped(s, &out); err != nil {
			return err
		}
	}
	d.long.Note(s.Key(), new(s.Extent(&in)), partitions)
	heard := delivery{key: s.Key(), input: in}
	for _, t := range out.Transitions {
		name := fmt.Sprint(t.Audience, t.Shadow, t.Key)
		d.counts[name]++
		p := membership.Published{Transition: t, N: d.counts[name]}
		p = p.Clone()
		d.transitions = append(d.transitions, p)
		heard.transitions = append(heard.transitions, p.Transition)
	}
	for _, t := range out.HeldOut {
		d.heldOut = append(d.heldOut, audit.HeldOut{Key: t.Key, Audience: t.Audience, Kind: t.Kind, At: t.Position.At})
	}
	d.deliveries = append(d.deliveries, heard)
	if out.Left != nil && (d.logged || out.Left.Reason == membership.ReasonTooLarge) {
		d.rejected = append(d.rejected, audit.Rejected{Seq: in.Seq, Reason: out.Left.Reason})
	}
	if !d.logged {
		d.pending, d.order = append(d.pending, out.Transfers...), out.Order
		return nil
	}
	for i, t := range out.Transfers {
		d.sent = append(d.sent, sentTransfer{s.Key(), t.To, membership.Position{At: in.At, Seq: in.Seq, Order: i}, t.Payload})
	}
	return nil
}

// deliverPending delivers the transfers that a message caused, and those that they cause.
func (d *driver) deliverPending(m *audit.Message) error {
	for seq := m.Seq; len(d.pending) > 0; {
		t, err := d.current.DecodeTransfer(d.pending[0].Payload)
		if err != nil {
			return fmt.Errorf("message %d: %w", m.Seq, err)
		}
		d.pending = d.pending[1:]
		in := rules.Input{Kind: rules.TransferInput, At: d.at, Seq: seq, Transfer: t, Follows: true, Order: d.order}
		if d.transfers {
			seq++
			in.Seq, in.Follows, in.Order = seq, false, 0
		}
		if err := d.step(t.To, in); err != nil {
			return err
		}
	}
	return nil
}

// loggedInput is an earlier input, kept for backfills.
type loggedInput struct {
	key    membership.UserKey
	input  rules.Input
	remote *partition.Transfer // the transfer, if it carries a remote backfill
	change uint64              // the revision of a rule change, which concerns every key
	sentAt int64               // the sender's log time of a transfer; 0 for the key's own input
}

// backfills replays the inputs that a rule change needs.
func (d *driver) backfills(change rules.Input, to *rules.RuleSet) rules.Backfills {
	plan := rules.NewReplay(d.current, to)
	if plan == nil {
		return nil
	}
	d.replays++
	reach := partition.DecodeReach(d.rules, change.At)
	replay := session.NewReplay(plan, reach, d.cfg)
	for _, p := range d.inputs {
		if d.redate != nil {
			p.input = d.redate(to.Revision(), p.input)
		}
		if p.change > 0 {
			if p.input.At > plan.Before(reach) {
				replay.Change(p.change, p.input.At, p.input.Seq)
			}
			continue
		}
		if p.remote != nil && !p.decode(plan.Set) || p.sentAt > 0 && p.sentAt <= plan.Before(reach) {
			continue
		}
		if !plan.Reads(reach, p.key, p.input.At) {
			continue
		}
		given := replay.Step(p.key, p.input)
		for _, g := range given {
			d.remote = append(d.remote, remoteBackfill{g, to.Revision(), p.input.Seq, !reach.Fixed && reach.Until == change.At})
		}
		if !d.logged {
			replay.Hand(given, p.input)
		}
	}
	return replay.End(change.At, change.Seq)
}

// decode decodes a remote backfill for a rule set, which may be later than the one it was made for.
func (p *loggedInput) decode(set *rules.RuleSet) bool {
	t, err := set.DecodeRecorded(p.remote.Payload, p.remote.Recalled(), p.remote.Position.Order)
	p.input.Transfer = t
	return err == nil
}
