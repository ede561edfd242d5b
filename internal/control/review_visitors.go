package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/recorded"
	"github.com/usher-audiences/usher/internal/replay/sizing"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// A keeper matters if it keeps keptPercentMin of the visitors, for keptTimesMin times the short retention.
	keptPercentMin, keptTimesMin = 25, 2
	// That share is measured on up to keptEventsMax events of the last day, if they have keptVisitorsMin visitors.
	keptEventsMax, keptVisitorsMin = 4000, 100
	keptTimeout                    = 3 * time.Second
)

// KeptVisitors returns a note for each way in which the named definitions, or those that they depend on, keep
// anonymous visitors from expiring early. Without names, it covers all definitions.
func (s *Service) KeptVisitors(ctx context.Context, names []string) (notes audience.Diagnostics, err error) {
	manifest, err := s.conn.Definitions().Manifest(ctx)
	if err != nil {
		return nil, err
	}
	_, set, err := s.conn.Definitions().RuleSet(ctx, manifest.Revision)
	if err != nil {
		return nil, err
	}
	retention, _, err := s.conn.Retention(ctx)
	if err != nil {
		return nil, err
	}
	inst, err := s.conn.Installation(ctx)
	if err != nil {
		return nil, err
	}
	short := sizing.ShortRetention(set, cmp.Or(retention.Keep, bus.KeepDefault))
	wanted := withDependencies(set, names)
	remedy := fmt.Sprintf("to let them expire after %v, ", short)
	if set.ForgetBlank() == 0 {
		remedy += "start a node with --forget-blank, and "
	}
	for _, k := range sizing.Distinct(set.Keepers(short, inst.Idle), set) {
		if len(names) == 0 || slices.Contains(wanted, k.Key) {
			notes = append(notes, audience.Diagnostic{Message: sizing.Describe(&k, set), Remedy: remedy + k.Remedy, Note: true})
		}
	}
	return notes, nil
}

// withDependencies returns the named keys, and those of the definitions that they depend on or that cap them.
func withDependencies(set *rules.RuleSet, names []string) (keys []membership.AudienceKey) {
	needs := make(map[membership.AudienceKey][]membership.AudienceKey)
	for _, name := range names {
		keys = append(keys, membership.AudienceKey(name))
	}
	if len(keys) == 0 {
		return nil
	}
	for _, d := range slices.Concat(set.Definitions(), set.Attributes()) {
		needs[d.Audience] = rules.Dependencies(d.Definition)
	}
	for _, d := range set.Declarations() {
		for _, listed := range d.Cap.Listed() {
			needs[listed.Audience] = append(needs[listed.Audience], d.Audience)
		}
	}
	for i := 0; i < len(keys); i++ { // it grows
		for _, key := range needs[keys[i]] {
			if !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// visitorNotes returns the notes about the added and changed definitions that keep many anonymous visitors from
// expiring early, and about those that overlook the visitors who already have.
func (s *Service) visitorNotes(ctx context.Context, plan *Plan) (audience.Diagnostics, error) {
	change := &plan.Definitions
	if len(change.Added)+len(change.Changed) == 0 {
		return nil, nil
	}
	next, err := s.conn.Definitions().Planned(ctx, change)
	if err != nil || next == nil || next.ForgetBlank() == 0 {
		return nil, err
	}
	inst, err := s.conn.Installation(ctx)
	if err != nil {
		return nil, err
	}
	short := next.ForgetBlank()
	edited := slices.Concat(change.Added, change.Changed)
	keepers := slices.DeleteFunc(next.Keepers(short, inst.Idle), func(k rules.Keeper) bool { return versionIn(edited, k.Key) == 0 })
	if len(keepers) == 0 {
		return nil, nil
	}
	_, previous, err := s.conn.Definitions().RuleSet(ctx, change.Revision)
	if err != nil {
		return nil, err
	}
	before := previous.Keepers(short, inst.Idle)
	added := slices.DeleteFunc(sizing.Distinct(keepers, next), func(k rules.Keeper) bool {
		return sizing.Covers(before, &k, next) || sizing.Stay(&k, next) < keptTimesMin*short
	})
	notes := s.keptNotes(ctx, next, added)
	missed := slices.DeleteFunc(keepers, func(k rules.Keeper) bool { return !overlooksExpired(&k, before, previous, next) })
	if len(missed) == 0 {
		return notes, nil
	}
	// A visitor's events leave the log before the visitor expires.
	if log, err := s.conn.StreamState(ctx, subject.LogStream(0)); err != nil || log.First <= 1 {
		return notes, err
	}
	for _, k := range missed {
		message := fmt.Sprintf("anonymous visitors who mattered to no earlier rule have expired after %v, so %s %s", short, k.Key, k.Misses)
		if !slices.ContainsFunc(notes, func(n audience.Diagnostic) bool { return n.Message == message }) {
			notes = append(notes, audience.Diagnostic{Place: k.Place, Message: message, Note: true})
		}
	}
	return notes, nil
}

// overlooksExpired reports whether an edit gives a keeper a rule that the expired visitors are missing from.
func overlooksExpired(k *rules.Keeper, before []rules.Keeper, previous, next *rules.RuleSet) bool {
	keptAll := slices.ContainsFunc(before, func(old rules.Keeper) bool { return old.Key == k.Key && old.Who == "" })
	if k.Misses == "" || keptAll {
		return false
	}
	was, existed := previous.Definition(k.Key)
	is, _ := next.Definition(k.Key)
	if !existed || is == nil || !sizing.Covers(before, k, next) {
		return true
	}
	return audience.CanonicalCondition(was.When) != audience.CanonicalCondition(is.When)
}

// keptNotes describes the keepers that matter. Without enough recent visitors, those are the broad ones.
func (s *Service) keptNotes(ctx context.Context, set *rules.RuleSet, keepers []rules.Keeper) (notes audience.Diagnostics) {
	var sample keptSample
	// A sample under rules that read a model would make every apply download the rows.
	if !set.NeedsRows() && slices.ContainsFunc(keepers, func(k rules.Keeper) bool { return k.Who != "" }) {
		var err error
		if sample, err = s.sampleKept(ctx, set, keepers); err != nil {
			s.log.Warn("recent visitors were not sampled", "err", err)
		}
	}
	for i := range keepers {
		k := &keepers[i]
		message := sizing.Describe(k, set)
		matters := k.Broad
		if k.Who != "" && sample.visitors >= keptVisitorsMin {
			percent := 100 * sample.kept[k] / sample.visitors
			matters = percent >= keptPercentMin
			message += fmt.Sprintf(". They are %d%% of %d recent visitors", percent, sample.visitors)
		}
		if matters {
			remedy := fmt.Sprintf("each costs NATS memory (`usher doctor` estimates the total); to let them expire after %v, %s", set.ForgetBlank(), k.Remedy)
			notes = append(notes, audience.Diagnostic{Place: k.Place, Message: message, Remedy: remedy, Note: true})
		}
	}
	return notes
}

// keptSample counts recent anonymous visitors, and those whom each keeper would keep.
type keptSample struct {
	visitors int
	kept     map[*rules.Keeper]int
}

func (s *Service) sampleKept(ctx context.Context, set *rules.RuleSet, keepers []rules.Keeper) (keptSample, error) {
	ctx, cancel := context.WithTimeout(ctx, keptTimeout)
	defer cancel()
	logs, err := recorded.Of(ctx, s.conn)
	if err != nil {
		return keptSample{}, err
	}
	config := recorded.SessionConfig(&logs.Settings)
	follower := sizing.NewFollower(config, set.ForgetBlank(), keepers)
	sample := keptSample{kept: make(map[*rules.Keeper]int)}
	from := s.conn.Now().UnixMilli() - int64(sizing.Day)
	for p, events := 0, 0; p < logs.Settings.Partitions && events < keptEventsMax; p++ {
		run := dryrun.New(set, config, func(*membership.Published) {})
		err := logs.LogFrom(ctx, p, from, func(m *recorded.Message) error {
			if m.Kind != rules.EventInput {
				return nil
			}
			_ = run.Apply(m.Message) // an invalid event keeps nobody
			events++
			if events == keptEventsMax {
				return recorded.ErrEnough
			}
			return nil
		})
		if err != nil && !errors.Is(err, recorded.ErrEnough) {
			return keptSample{}, err
		}
		run.Sessions(func(user *session.Session) { sample.add(follower, user) })
	}
	return sample, nil
}

func (s *keptSample) add(follower *sizing.Follower, user *session.Session) {
	if !sizing.IsVisitor(user) || user.SignedInAs() != "" {
		return
	}
	if future, err := follower.Follow(user, nil); err == nil { // the node reports a step that fails
		s.visitors++
		for _, k := range future.KeptBy {
			s.kept[k]++
		}
	}
}
