package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/sharedid"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// An import for an entity replaces each event of the source with its copy, as a node does for a live event.
// It fills only that entity's conditions and sends nothing to users, so nothing counts twice for them.

// claimOnly is the call of a record that only names an entity's owner. No such call is copied.
const claimOnly = audience.Alias

// checkScope refuses an unknown entity, and definitions that the import could not fill.
func (o *Options) checkScope(set *rules.RuleSet) error {
	if o.Entity != "" && !slices.Contains(set.Scopes(), o.Entity) {
		return &Refusal{"no_entity", fmt.Sprintf("there is no entity %q", audience.ClipWord(o.Entity)), "apply its declaration first"}
	}
	for _, d := range slices.Concat(set.Definitions(), set.Attributes()) {
		if d.Scope != o.Entity && slices.Contains(o.For, d.Audience) {
			return &Refusal{
				"wrong_scope", fmt.Sprintf("%s has scope %s, and this import has scope %s", d.Audience, audience.ScopeName(d.Scope), audience.ScopeName(o.Entity)),
				"import once for users, and once with --entity for each entity",
			}
		}
	}
	return nil
}

// missingID returns the refusal of a source in which no event names the entity.
func (b *Batch) missingID() error {
	entity := b.history.Rules().EntityOf(membership.EntityKey(b.options.Entity, "id"))
	return &Refusal{
		"no_entity_id", fmt.Sprintf("no event has a value at %s, the id of the entity %s", cmp.Or(entity.ID, "groupId"), entity.Name),
		"give that name to the column with the ids",
	}
}

// readErasures reads the erasure lists. A node drops an erased user's imported events, but cannot tell
// whose events an entity's message has.
func (b *Batch) readErasures(ctx context.Context, conn *bus.Conn) error {
	partitions, err := conn.Partitions(ctx)
	b.erasures = make([]*partition.ErasureList, partitions)
	for p := 0; p < partitions && err == nil; p++ {
		b.erasures[p], err = conn.ErasureList(ctx, p)
	}
	return err
}

func (b *Batch) erased(ev *rules.Event) bool {
	token, err := subject.Encode(string(ev.Key))
	if err != nil || len(b.erasures) == 0 {
		return false
	}
	t, erased := b.erasures[subject.Partition(token, len(b.erasures))].Find(ev.Key, math.MaxUint64)
	return erased && ev.Timestamp <= max(t.Time, t.LogTime)
}

// scoped returns an event as the import's scope receives it, or nil if that does not take it. If it can
// claim an entity, it also returns the sender, as the JSON of a [rules.Owner].
func (b *Batch) scoped(ev *rules.Event, body []byte) (_ *rules.Event, _ []byte, sender string, err error) {
	set := b.history.Rules()
	switch scope := set.ScopeOf(ev.Key); {
	case scope == b.options.Entity:
		return ev, body, "", nil
	case b.options.Entity == "":
		return nil, nil, "", fmt.Errorf("%q is not a user: import its events with --entity %s", ev.Key, scope)
	case b.erased(ev):
		return nil, nil, "", nil
	}
	for _, c := range set.Copies(ev, ev.Timestamp) {
		switch {
		case c.Entity.Name != b.options.Entity:
			continue
		case c.Rejection != nil:
			fault, _, _ := strings.Cut(c.Rejection.Detail, ": the event counts")
			return nil, nil, "", fmt.Errorf("its %s", fault)
		case c.Key == "":
			b.withoutID++
			continue
		case rules.Creates(c.Entity, ev):
			b.claims++
			owner := rules.Owner{UserID: ev.UserID, AnonymousID: ev.AnonymousID, At: ev.Timestamp}
			if owner.UserID != "" && sharedid.Is(owner.AnonymousID) {
				owner.AnonymousID = ""
			}
			text, _ := json.Marshal(owner) // text and a number
			sender = string(text)
		}
		b.withID++
		copied := new(rules.Event)
		return copied, c.Body, sender, b.decoder.DecodeCopy(copied, c.Body)
	}
	return nil, nil, "", nil
}

// ownerField returns the member of a message that names the owner of an entity's events: the first user, or
// else the first anonymous visitor. It is empty if there is none.
func ownerField(records []record) string {
	for _, prefix := range []string{`{"userId"`, `{"anonymousId"`} {
		if i := slices.IndexFunc(records, func(r record) bool { return strings.HasPrefix(r.sender, prefix) }); i >= 0 {
			return `"owner":` + records[i].sender + ","
		}
	}
	return ""
}
