package bus

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/replay/logsample"
	"github.com/usher-audiences/usher/internal/wire/sharedid"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const checkIdentity = "identity"

const (
	// plausibleLinksMax is the most ids that one person is plausibly merged with in the sample.
	plausibleLinksMax = 20
	// unmergedPercentMax is the share of logins that may lack an identify call.
	unmergedPercentMax = 10
	// idsNamedMax is how many ids one finding names.
	idsNamedMax = 5
)

// identities looks for ids in recent traffic that merge unrelated users, for logins that
// cause no identity merge, and for events without their entity's id.
func (e *examination) identities(ctx context.Context) {
	timeout := 2 * examineMax
	if e.observer != nil {
		timeout *= 2 // for two checks
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s, err := e.sampleIdentities(ctx)
	if err != nil {
		e.add(Note, checkIdentity, "", "cannot read the latest events: "+err.Error(), natsconf.ReadRemedy(err))
		return
	}
	e.identityFindings(s)
	e.visitorRetentions(s.decoder.ForgetAnonymous(), s.decoder.ForgetBlank())
}

func (e *examination) visitorRetentions(anonymous, blank audience.Millis) {
	severity, found := Fine, fmt.Sprintf("anonymous visitors expire after %v", anonymous)
	if anonymous == 0 {
		severity, found = Note, "anonymous visitors are kept like known users, so storage and memory grow with them"
	}
	flags := "--forget-anonymous 30d"
	if blank > 0 {
		flags += " --forget-blank" // the first alone turns it off
		found += fmt.Sprintf("; if nothing that they did matters to a rule, they expire after %v", blank)
	} else {
		found += "; --forget-blank is off"
	}
	e.add(severity, checkIdentity, "forget-anonymous", found, "start a node with `usher serve "+flags+"` (docs/reference/stored-data.md#anonymous-visitors)")
}

func (e *examination) identityFindings(s *identitySample) {
	before, among := len(e.findings), fmt.Sprintf("in the latest %d events and trait updates", s.messages)
	if len(s.placeholders) > 0 {
		e.add(Warning, checkIdentity, "placeholders", fmt.Sprintf("placeholder ids %s: %s", among, mostFrequent(s.placeholders, "messages")),
			"fix the producers to leave out an id that they do not have; `usher inspect ID` shows data stored under such an id earlier, and `usher forget ID` erases it")
	}
	crowded := s.crowded()
	plausible := len(crowded) == 0
	for _, id := range s.reported {
		delete(crowded, id)
	}
	if len(crowded) > 0 {
		e.add(Warning, checkIdentity, "links", fmt.Sprintf("ids merged with more than %d others %s: %s", plausibleLinksMax, among, mostFrequent(crowded, "ids")),
			"if an id is neither one person nor a shared device, fix the producer and run `usher placeholders --add ID`")
	}
	if unmerged, logins := s.unmerged(); !s.linkCalls && 100*unmerged > unmergedPercentMax*logins {
		e.add(Warning, checkIdentity, "link-calls", fmt.Sprintf("%d of %d visitors who logged in %s did so without an identify or alias call, so their anonymous history was not merged", unmerged, logins, among),
			"call identify with both ids at login, or create the installation with `usher serve --link-calls`")
	}
	for _, entity := range s.decoder.Entities() {
		if lacking, all := s.withoutID[entity.Name], s.taken[entity.Name]; 2*lacking > all {
			e.add(Warning, checkIdentity, "entity:"+entity.Name, fmt.Sprintf("%d of %d events for entity %s %s have no valid id, so they do not count for it", lacking, all, entity.Name, among),
				"send "+entity.ID+" with each event; a group call alone does not assign later events (docs/reference/recipes.md)")
		}
	}
	if len(e.findings) == before && plausible {
		e.add(Fine, checkIdentity, "", "no placeholder id, implausible link or missed identity merge "+among, "")
	}
}

// mostFrequent lists the ids with the highest counts.
func mostFrequent(counts map[string]int, unit string) string {
	ids := slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Or(counts[b]-counts[a], strings.Compare(a, b)) })
	var words []string
	for _, id := range ids[:min(len(ids), idsNamedMax)] {
		words = append(words, fmt.Sprintf("%q (%d %s)", id, counts[id], unit))
	}
	if len(ids) > idsNamedMax {
		words = append(words, fmt.Sprintf("and %d more", len(ids)-idsNamedMax))
	}
	return strings.Join(words, ", ")
}

// identitySample holds statistics about the ids in recent messages.
type identitySample struct {
	decoder   *rules.RuleSet
	list      membership.Placeholders
	linkCalls bool

	messages     int
	placeholders map[string]int
	anonymous    map[string]int64 // when each id last sent an event without a user id
	pairs        map[idPair]*pairSighting
	taken        map[string]int // by entity, the events that it lists
	withoutID    map[string]int // those of them that lack a valid id
	reported     []string       // the ids of many people, of which another check warns
}

// idPair is a user id and another id in the same event.
type idPair struct{ user, other string }

type pairSighting struct {
	merged bool
	// covered is the time since which the sample has all of the user's events, in Unix nanoseconds.
	covered int64
}

func (e *examination) sampleIdentities(ctx context.Context) (_ *identitySample, err error) {
	conn, err := Connect(ctx, e.cfg)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer func() {
		if denial := conn.nc.LastError(); err != nil && errors.Is(denial, nats.ErrPermissionViolation) {
			err = denial // a denied request only times out
		}
	}()
	manifest, err := conn.Definitions().Manifest(ctx)
	if err != nil {
		return nil, err
	}
	_, set, err := conn.Definitions().BoundRuleSet(ctx, manifest.Revision)
	if err != nil {
		return nil, err
	}
	s := &identitySample{
		decoder: set, list: manifest.Placeholders(), linkCalls: e.inst.LinkCalls,
		placeholders: make(map[string]int), anonymous: make(map[string]int64), pairs: make(map[idPair]*pairSighting),
		taken: make(map[string]int), withoutID: make(map[string]int),
	}
	return s, s.read(ctx, conn, &e.inst, e.observer)
}

// read adds the latest messages to the sample, and shows them to the observer, if there is one.
func (s *identitySample) read(ctx context.Context, conn *Conn, inst *Installation, observer logsample.Observer) error {
	observed := false
	if observer != nil {
		manifest, definitions, err := conn.Definitions().Current(ctx)
		if err != nil {
			return err
		}
		err = observer.Begin(logsample.Site{
			Revision: manifest.Revision, Definitions: definitions, Placeholders: manifest.Placeholders(),
			Idle: inst.Idle, LinkCalls: inst.LinkCalls, Now: conn.Now(),
		})
		observed = err == nil
	}
	err := conn.sampleLogs(ctx, inst.Partitions, 0, func(m *partition.Message, covered int64) {
		s.add(m, covered)
		if observed {
			observer.Add(m)
		}
	})
	if err == nil && observed {
		s.reported = observer.End()
	}
	return err
}

func (s *identitySample) add(m *partition.Message, covered int64) {
	if m.Kind == partition.TraitsMessage {
		if u, err := rules.DecodeTraits(m.Payload, m.Encoding); err == nil {
			s.count(m, u.UserID, u.AnonymousID)
		}
		return
	}
	ev, err := s.decoder.DecodeEvent(m.Payload, m.Encoding)
	if m.Kind != partition.EventMessage || err != nil {
		return
	}
	s.count(m, ev.UserID, ev.AnonymousID, ev.PreviousID)
	if ev.UserID == "" {
		s.anonymous[strings.Clone(ev.AnonymousID)] = m.Time
	}
	if ev.Call != audience.GroupCall { // these have an id even if no other event does
		for _, c := range s.decoder.Copies(ev, 0) {
			s.taken[c.Entity.Name]++
			if c.Key == "" {
				s.withoutID[c.Entity.Name]++
			}
		}
	}
	others, _ := ev.Others()
	merged, _ := session.Config{LinkCalls: s.linkCalls}.SignsIn(ev)
	for _, other := range others {
		if s.list.Has(ev.UserID) || s.list.Has(string(other)) || sharedid.Is(string(other)) {
			continue
		}
		pair := idPair{strings.Clone(ev.UserID), strings.Clone(string(other))}
		if s.pairs[pair] == nil {
			s.pairs[pair] = &pairSighting{covered: covered}
		}
		if len(merged) > 0 {
			s.pairs[pair].merged = true
		}
	}
}

// count counts a message and its placeholder ids, those that a gateway or SDK has set
// aside included (see [rules.IgnorePlaceholders]).
func (s *identitySample) count(m *partition.Message, ids ...string) {
	s.messages++
	ids = slices.DeleteFunc(ids, func(id string) bool { return !s.list.Has(id) })
	var ignored struct{ IgnoredUserID, IgnoredAnonymousID, IgnoredPreviousID any }
	if bytes.Contains(m.Payload, []byte(`"ignored`)) && json.Unmarshal(m.Payload, &ignored) == nil {
		for _, id := range []any{ignored.IgnoredUserID, ignored.IgnoredAnonymousID, ignored.IgnoredPreviousID} {
			if id != nil {
				ids = append(ids, fmt.Sprintf("%.256s", fmt.Sprint(id)))
			}
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		s.placeholders[id]++
	}
}

// crowded returns the ids that were merged with implausibly many others, and with how many.
func (s *identitySample) crowded() map[string]int {
	links := make(map[string]int)
	for pair, seen := range s.pairs {
		if seen.merged {
			links[pair.user]++
			links[pair.other]++
		}
	}
	maps.DeleteFunc(links, func(_ string, n int) bool { return n <= plausibleLinksMax })
	return links
}

// unmerged counts the visitors who sent events both without and with a user id, and those
// of them whom no call merged. It leaves out those whose identify call may precede the sample.
func (s *identitySample) unmerged() (unmerged, logins int) {
	for pair, seen := range s.pairs {
		if at, ok := s.anonymous[pair.other]; ok && at >= seen.covered {
			logins++
			if !seen.merged {
				unmerged++
			}
		}
	}
	return unmerged, logins
}
