package recorded

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// History is the rule sets that were in force over the time of a recorded
// log, each with some drafts in place of its own definitions, as if those had
// been in force all along.
type History struct {
	Newest uint64 // the revision in force now

	recorded *Installation
	drafts   []*audience.Definition
	sets     map[uint64]*rules.RuleSet
	// current are the newest definitions, for audiences that drafts refer
	// to and an old revision does not have.
	current map[membership.AudienceKey]*audience.Definition
}

// History returns the rule sets of the time that is recorded. What is wrong with the
// drafts is an [audience.Diagnostics].
func (r *Installation) History(ctx context.Context, drafts []*audience.Definition) (*History, error) {
	manifest, defs, err := r.conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	h := &History{
		recorded: r, drafts: drafts, Newest: manifest.Revision,
		sets: make(map[uint64]*rules.RuleSet), current: make(map[membership.AudienceKey]*audience.Definition, len(defs)),
	}
	for _, definition := range defs {
		h.current[definition.Audience] = definition
	}
	twice := make(map[membership.AudienceKey]bool, len(drafts))
	for _, d := range drafts {
		if twice[d.Audience] {
			return nil, audience.CheckSet(drafts) // says where the two are
		}
		twice[d.Audience] = true
	}
	_, err = h.At(ctx, manifest.Revision) // says at once what does not fit
	return h, err
}

// At returns the rule set of a revision.
func (h *History) At(ctx context.Context, revision uint64) (*rules.RuleSet, error) {
	if set := h.sets[revision]; set != nil {
		return set, nil
	}
	if inForce := h.recorded.InForce; inForce != nil && len(h.drafts) == 0 {
		if set := inForce(revision); set != nil {
			return set, nil
		}
	}
	manifest, installed, err := h.recorded.conn.Definitions().Revision(ctx, revision)
	if err != nil {
		return nil, err
	}
	var versioned []audience.Versioned
	has := make(map[membership.AudienceKey]bool)
	add := func(d *audience.Definition, version uint64) {
		if !has[d.Audience] {
			has[d.Audience] = true
			versioned = append(versioned, audience.Versioned{Definition: d, Version: version})
		}
	}
	for _, d := range h.drafts {
		add(d, 1)
	}
	for i, d := range installed {
		add(d, manifest.Audiences[i].Version)
	}
	for i := 0; i < len(versioned); i++ { // it grows
		for _, key := range rules.Dependencies(versioned[i].Definition) {
			if d := h.current[key]; d != nil {
				add(d, 1)
			}
		}
	}
	set, err := rules.Compile(revision, versioned)
	if err != nil {
		return nil, fmt.Errorf("revision %d: %w", revision, err)
	}
	set = manifest.Configure(set)
	h.sets[revision] = set
	return set, nil
}

// Message is a message of a log.
type Message struct {
	dryrun.Message
	Given Gift // of a transfer
}

// Gift names what one key gave another when somebody signed in: the partition
// that it came from, and the place there of what it follows from.
type Gift struct {
	Sender int
	At     membership.Position
}

// first returns the rule set that was in force where a partition's log begins:
// owners append every revision, so it is the one before the first that the log
// has.
func (h *History) first(ctx context.Context, p int) (*rules.RuleSet, error) {
	revision := h.Newest
	err := h.recorded.read(ctx, subject.LogStream(p), extent{filters: []string{subject.Log(p, subject.KindRules)}},
		func(m jetstream.Msg, _ *jetstream.MsgMetadata) error {
			first, err := partition.DecodeRules(m.Data())
			if err == nil && first > 0 {
				revision = first - 1
			}
			return ErrEnough
		})
	if err != nil && !errors.Is(err, ErrEnough) {
		return nil, err
	}
	return h.At(ctx, revision)
}

// Run returns a run over a partition's log that begins by the rules in force
// there.
func (h *History) Run(ctx context.Context, p int, emit func(*membership.Published), give dryrun.Give) (*dryrun.Run, error) {
	set, err := h.first(ctx, p)
	if err != nil {
		return nil, err
	}
	return dryrun.NewPart(set, SessionConfig(&h.recorded.Settings), h.recorded.Part(p, give), emit), nil
}

// Replace puts the rule set of a message of a partition's log in force.
func (h *History) Replace(ctx context.Context, run *dryrun.Run, p int, m *Message) error {
	change, err := h.change(ctx, m)
	if err != nil {
		return err
	}
	return run.Replace(change, h.past(ctx, p, m.Seq))
}

func (h *History) change(ctx context.Context, m *Message) (dryrun.Change, error) {
	set, err := h.At(ctx, m.Revision)
	body := slices.Clone(m.Body)
	return dryrun.Change{At: m.At, Seq: m.Seq, Rules: set, Reach: func(at int64) rules.Reach {
		return partition.DecodeReach(body, at)
	}}, err
}

// past reads a partition's log below a sequence.
func (h *History) past(ctx context.Context, p int, below uint64) dryrun.Past {
	return func(since int64, each func(dryrun.Message)) error {
		err := h.recorded.LogFrom(ctx, p, max(since, 0), func(past *Message) error {
			if past.Seq >= below {
				return ErrEnough
			}
			each(past.Message)
			return nil
		})
		if errors.Is(err, ErrEnough) {
			return nil
		}
		return err
	}
}
