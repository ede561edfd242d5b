package audit

import (
	"encoding/json"
	"math"
	"strconv"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// importedAfter is the age, in milliseconds, beyond which an event's entries are imported.
const importedAfter = 24 * 60 * 60 * 1000

// importBody is an import message. The auditor cannot read the ids of conditions, so it
// checks only messages with one cutoff for all conditions of a revision, which they name.
// Their key must never be merged, and their events need distinct times and known live copies.
type importBody struct {
	Revision uint64
	Cutoffs  []struct{ Before, Live int64 }
	Events   []map[string]json.RawMessage
	Ingested map[string]int64
	More     bool

	events []*body
	of     *ruleSet // the revision
}

// readImport reads the member "import" of a message.
func (b *body) readImport(member any) error {
	text, err := json.Marshal(member)
	if err == nil {
		err = json.Unmarshal(text, &b.imports)
	}
	if err != nil || b.imports == nil || b.public {
		return rejection(membership.ReasonUnknownType)
	}
	for _, members := range b.imports.Events {
		members["userId"] = json.RawMessage(`"-"`)
		payload, err := json.Marshal(members)
		if err != nil {
			return err
		}
		event, err := decode(&Message{Kind: subject.KindEvents, Payload: payload}, 0, 1)
		if err != nil {
			return err
		}
		b.imports.events = append(b.imports.events, event)
	}
	return nil
}

// importEvents gives each of a message's conditions the events that it has not counted live.
func (k *keyAudit) importEvents(s step) {
	m := s.body.imports
	if k.noteUserID(s.body.userID); k.backfill {
		return
	}
	k.applied++
	k.place(s.at, s.message.Seq)
	k.noteInput(membership.CauseImport)
	if s.body.anonymousID != "" {
		k.anonymousID = s.body.anonymousID
	}
	if s.body.userID != "" {
		k.userID = s.body.userID
	}
	k.insert(&entry{body: &body{key: k.key, update: true}, o: s.at, at: s.at, seq: s.message.Seq}) // the key is known now
	for i, event := range m.events {
		event.exprs = s.body.exprs
		lacking := event.timestamp < min(m.Cutoffs[0].Before, k.now)
		if ingested := m.Ingested[strconv.Itoa(i)]; ingested > 0 {
			lacking = ingested < m.Cutoffs[0].Live && event.timestamp <= k.now
		}
		for id, c := range k.rules.distinct {
			if _, listed := m.of.distinct[id]; lacking && listed && outlastsSessions(c) {
				k.addReading(id, &entry{
					body: event, o: event.timestamp, at: event.timestamp, partition: math.MaxInt, oldZones: !k.level().HasCurrentZones(),
					models: k.rules.models,
				})
			}
		}
	}
	if m.More {
		k.await("", 0)
		k.wait.until = k.now + mergeTimeout
	}
	if k.evaluate(cause{word: membership.CauseImport}); !m.More {
		k.takeResponse("", 0)
	}
}

// outlastsSessions reports whether a condition counts events regardless of sessions.
func outlastsSessions(c audience.Condition) bool {
	if c, is := c.(*audience.Sequence); is {
		return c.Within.Lifetime || !c.Within.Session && c.Lasts > 0
	}
	return len(matchesOf(c)) > 0 && !windowOf(c).Session && !requires(matchesOf(c)[0], anyCall)
}

// marksImported reports whether the entries of an evaluation are imported.
func (c cause) marksImported() bool { return c.old || c.word == membership.CauseImport }
