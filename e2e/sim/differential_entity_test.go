package sim

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/audit"
	"github.com/usher-audiences/usher/e2e/generate"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// entityCases returns the range of the differential tests of entities, whose cases are slow.
func entityCases() (first, last uint64) {
	if *caseFlag >= 0 {
		return uint64(*caseFlag), uint64(*caseFlag) + 1
	}
	return uint64(*firstCaseFlag), uint64(*firstCaseFlag) + uint64(*casesFlag)/15
}

// TestDifferentialEntities compares entities with the auditor, over logs in several partitions whose copies arrive late.
func TestDifferentialEntities(t *testing.T) {
	t.Parallel()
	first, last := entityCases()
	stored, certain, failed := 0, 0, 0
	for seed := first; seed < last && failed < 5; seed++ {
		c := drawCase(seed, generate.Whole, 0, true)
		v, err := c.comparePartitioned(seed)
		stored, certain = stored+v.stored, certain+v.certain
		if err != nil || len(v.diffs) > 0 {
			failed++
			t.Errorf("case %d: %v\n%s", seed, err, lines(v.diffs))
		}
		if len(v.diffs) > 0 && *caseFlag >= 0 {
			t.Log(c)
		}
	}
	t.Logf("%d cases, %d transitions, %d of them certain", last-first, stored, certain)
	if *caseFlag < 0 && certain*10 < stored*9 {
		t.Error("of more than a tenth of the transitions the auditor is not certain")
	}
}

// TestDifferentialRekeyed compares each entity with an installation without entities, whose sender publishes every event
// again under the entity's key. Both must give the same transitions, apart from the ids.
func TestDifferentialRekeyed(t *testing.T) {
	t.Parallel()
	first, last := entityCases()
	compared, failed := 0, 0
	for seed := first; seed < last && failed < 5; seed++ {
		c := drawCase(seed, generate.Whole, 0, true).withoutGroupCalls()
		copied := c.transitionsByScope(t, seed)
		for _, name := range []string{generate.Account, generate.Order} {
			got, want := copied[name], c.rekeyed(t, name).transitionsByScope(t, seed)[""]
			if compared += len(want); !slices.Equal(got, want) {
				failed++
				i := 0
				for i < min(len(got), len(want)) && got[i] == want[i] {
					i++
				}
				t.Errorf("case %d, %s:\n copied   %s\n re-keyed %s", seed, name, append(got, "nothing")[i], append(want, "nothing")[i])
			}
		}
	}
	t.Logf("%d cases, %d transitions", last-first, compared)
	if *caseFlag < 0 && compared < 5*int(last-first) {
		t.Error("too few transitions of entities")
	}
}

// withoutGroupCalls removes what a sender cannot imitate in one message: group calls that set traits, created_by,
// and the events that are sent to an entity itself, whose messageIds the copies do not share.
func (c *differentialCase) withoutGroupCalls() *differentialCase {
	for _, defs := range c.revisions {
		for _, d := range defs {
			if d.Entity != nil {
				d.Entity.Groups, d.Entity.CreatedBy = false, nil
			}
		}
	}
	for i := range c.log {
		if doc := documentOf(&c.log[i]); isEntity(senderIn(doc)) && (c.log[i].Kind == subject.KindEvents || doc["origin"] == "public") {
			c.log[i] = tickAt(&c.log[i])
		}
	}
	return c
}

// transitionsByScope runs a case, and returns its transitions as sorted text. They lack the fields in which an
// entity differs from a user.
func (c *differentialCase) transitionsByScope(t *testing.T, seed uint64) map[string][]string {
	t.Helper()
	d, err := newDriver(generate.New(seed, 3), session.Config{NoActivity: generate.NoActivity()}, c.revisions)
	for i := 0; i < len(c.log) && err == nil; i++ {
		err = d.read(&c.log[i], c.applied[c.log[i].Seq])
	}
	if err != nil {
		t.Fatalf("case %d: %v", seed, err)
	}
	all := make(map[string][]string)
	for _, p := range d.transitions {
		scope := p.Scope
		p.Scope, p.UserID, p.AnonymousID, p.Position.Order = "", "", "", 0
		text, err := json.Marshal(&p)
		if err != nil {
			t.Fatal(err)
		}
		all[scope] = append(all[scope], fmt.Sprintf("%s %s %t %04d %s", p.Key, p.Audience, p.Shadow, p.N, text))
	}
	for _, texts := range all {
		slices.Sort(texts)
	}
	return all
}

// rekeyed returns the case of a sender who copies the events to an entity's keys itself, and whose audiences of
// that entity are audiences of users.
func (c *differentialCase) rekeyed(t *testing.T, name string) *differentialCase {
	t.Helper()
	out := &differentialCase{revisions: make(map[uint64][]audience.Versioned), applied: c.applied}
	entities := make(map[uint64]*audience.Entity)
	for revision, defs := range c.revisions {
		out.revisions[revision] = nil
		for _, v := range defs {
			switch d := *v.Definition; {
			case d.Audience == audience.EntityKey(name):
				entities[revision] = d.Entity
			case d.Scope == name:
				d.Scope = ""
				out.revisions[revision] = append(out.revisions[revision], audience.Versioned{Definition: &d, Version: v.Version})
			}
		}
	}
	var entity *audience.Entity
	sent := make(map[string]bool)
	for _, m := range c.log {
		entity = cmp.Or(entities[c.applied[m.Seq]], entity)
		doc := documentOf(&m)
		id := fmt.Sprint(senderIn(doc), " ", doc["messageId"])
		switch {
		case m.Kind == subject.KindRules, m.Kind == subject.KindTick:
		case m.Kind == subject.KindTraits && strings.HasPrefix(string(senderIn(doc)), name+":"):
		case m.Kind == subject.KindEvents && !sent[id] && rekey(doc, entity):
			payload, err := json.Marshal(doc)
			if err != nil {
				t.Fatal(err)
			}
			m.Encoding, m.Payload = membership.JSON, payload
		default:
			m = tickAt(&m)
		}
		sent[id] = doc["messageId"] != nil
		out.log = append(out.log, m)
	}
	return out
}

// rekey turns an event into one of its entity, and reports whether the entity takes it.
func rekey(doc map[string]any, entity *audience.Entity) bool {
	context, _ := doc["context"].(map[string]any)
	properties, _ := doc["properties"].(map[string]any)
	id := properties[entity.ID]
	if name, inContext := strings.CutPrefix(entity.ID, "context."); inContext {
		if id = context[name]; id == nil {
			id = doc[name]
		}
	}
	name := fmt.Sprint(cmp.Or(doc["event"], doc["name"]))
	listed := slices.ContainsFunc(entity.Events, func(pattern string) bool {
		prefix, star := strings.CutSuffix(pattern, "*")
		return pattern == name || star && strings.HasPrefix(name, prefix)
	})
	call := strings.ToLower(fmt.Sprint(cmp.Or(doc["type"], "track")))
	key := fmt.Sprint(entity.Name, ":", id)
	if !listed || !slices.Contains([]string{"track", "page", "screen"}, call) || !slices.Contains(new(generate.Entities).Keys(), key) {
		return false
	}
	if context == nil {
		context = make(map[string]any)
		doc["context"] = context
	}
	context["actor"] = audit.Pseudonym(senderIn(doc))
	maps.DeleteFunc(context, func(name string, _ any) bool { return name == "ip" || name == "traits" || name == "sessionId" })
	maps.DeleteFunc(doc, func(name string, _ any) bool { return name == "anonymousId" || name == "traits" || name == "verified" })
	doc["userId"] = key
	return true
}

// documentOf decodes a message. Its numbers keep their digits.
func documentOf(m *audit.Message) (doc map[string]any) {
	if m.Encoding == membership.MessagePack {
		_ = msgpack.Unmarshal(m.Payload, &doc) // an invalid message has no fields
		return doc
	}
	d := json.NewDecoder(bytes.NewReader(m.Payload))
	d.UseNumber()
	_ = d.Decode(&doc) // likewise
	return doc
}

func senderIn(doc map[string]any) membership.UserKey {
	return membership.UserKey(fmt.Sprint(cmp.Or(doc["userId"], doc["anonymousId"])))
}

// tickAt returns a tick in the place of a message.
func tickAt(m *audit.Message) audit.Message {
	return audit.Message{Seq: m.Seq, Time: m.Time, Kind: subject.KindTick, Payload: []byte("{}")}
}
