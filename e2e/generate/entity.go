package generate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The entities of a run. Accounts are shared, and orders owned. Products are shared, and their declaration
// comes and goes. Their id is the property sku, which all traffic has.
const (
	Account = "account"
	Order   = "order"
	Product = "product"
)

// orders is how many order ids there are. Most users write to one of them.
const orders = 9

// Entities is a set of entities with their audiences, as it changes from revision to revision. It extends the
// revisions of an [Audiences], and the messages of a [Traffic].
type Entities struct {
	*Source
	scopes []*scope
	values *Values // of one scope, or nil
	direct *Traffic
	// firstTraits gives each entity an audience of first values.
	firstTraits bool
}

// scope is one entity and its audiences.
type scope struct {
	audience.Entity
	version   uint64
	declared  bool
	audiences *Audiences
	defs      []audience.Versioned
}

// Entities returns a set that is still empty. Start is as for [Source.Audiences]. With attributes, one entity
// has those of a [Values], whose names the users then cannot have.
func (s *Source) Entities(start int64, attributes bool) *Entities {
	e := &Entities{Source: s, direct: s.Traffic(0)}
	for _, entity := range []audience.Entity{
		{Name: Account, ID: "context.groupId", Groups: true},
		{Name: Order, ID: "order_id", Owned: true},
		{Name: Product, ID: "sku"},
	} {
		audiences := s.Audiences(Whole, start)
		audiences.scope = entity.Name
		e.scopes = append(e.scopes, &scope{Entity: entity, audiences: audiences})
	}
	if s.models {
		e.scopes[2].ID = "product_id.sku"
	}
	if attributes {
		e.values = s.Values(start)
		e.values.editor.scope = pick(s, Account, Order)
	}
	e.direct.users = []string{"account:acme", "account:7", "order:o0", "order:o1"}
	return e
}

// Keys returns every key that an entity can have.
func (e *Entities) Keys() []string {
	keys := []string{"account:acme", "account:7", "account:ü. x", "product:s1", "product:s2", "product:1"}
	for n := range orders {
		keys = append(keys, fmt.Sprint("order:o", n))
	}
	return keys
}

// Extend returns a revision with the entities and their audiences added. Each call edits some.
func (e *Entities) Extend(revision uint64, defs []audience.Versioned) []audience.Versioned {
	out := slices.Clone(defs)
	for _, s := range e.scopes {
		if e.edit(s); !s.declared {
			continue
		}
		entity, scoped := s.Entity, append(slices.Clip(s.defs), s.probe())
		out = append(out, audience.Versioned{Version: s.version, Definition: &audience.Definition{Audience: audience.EntityKey(s.Name), Entity: &entity}})
		if e.firstTraits {
			scoped = append(scoped, s.firstValues())
		}
		if e.values != nil && e.values.editor.scope == s.Name {
			scoped = e.values.Extend(revision, scoped)
		}
		for _, v := range scoped {
			d := *v.Definition
			d.Scope, d.Exposed = s.Name, false
			out = append(out, audience.Versioned{Definition: &d, Version: v.Version})
		}
	}
	return out
}

func (e *Entities) edit(s *scope) {
	switch {
	case s.Name == Product && e.chance(35):
		s.declared = !s.declared
	case s.Name != Product:
		s.declared = true
	}
	if s.version == 0 || e.chance(25) {
		s.version++
		s.Events = pick(e.Source, []string{"Bought", "Home", "Product *"}, []string{"Bought", "Heartbeat", "Left", "Pricing", "Product *", "Tab *"}, []string{"Left", "Product Viewed"})
		s.CreatedBy = nil
		if s.Owned && !slices.Contains(s.Events, "Home") {
			s.CreatedBy = s.Events[:1]
		}
	}
	switch {
	case s.defs == nil:
		_, s.defs = s.audiences.Grow(1 + e.IntN(4))
	case e.chance(60):
		_, s.defs = s.audiences.Change()
	}
}

// probe returns an audience that every copy moves in or out for ten minutes, and that carries its sender's
// pseudonym. A lost or doubled copy therefore changes a transition, whatever else was drawn.
func (s *scope) probe() audience.Versioned {
	var odd []any
	for n := 1; n < 40; n += 2 {
		odd = append(odd, float64(n))
	}
	within := audience.Window{Last: 10 * minute}
	last := func(name, path string, trusted bool) audience.Carried {
		of := &audience.Aggregate{Kind: audience.Last, Property: path, Within: within}
		return audience.Carried{Name: name, Value: &audience.Value{Of: of}, OnExit: true, TrustedOnly: trusted}
	}
	return audience.Versioned{Version: 1, Definition: &audience.Definition{
		Audience: membership.AudienceKey(s.Name + "-odd"),
		When:     &audience.Count{Count: []audience.Operator{{Op: audience.OpIn, Operand: odd}}, Within: within},
		Carry:    []audience.Carried{last("actor", "context.actor", false), last("trusted", "context.actor", true), last("ip", "context.ip", false)},
	}}
}

// address gives an event of the user with an index the ids of entities, and personal data that no copy may have.
func (e *Entities) address(doc map[string]any, user int, now int64) {
	invalid := func(id any) any {
		if e.chance(6) {
			return pick[any](e.Source, []any{id}, map[string]any{}, true, "undefined", strings.Repeat("x", 251), "", nil)
		}
		return id
	}
	account := invalid(pick[any](e.Source, "acme", "acme", "acme", 7, "7", "ü. x"))
	if word, _ := doc["type"].(string); strings.EqualFold(word, "group") {
		doc["groupId"], doc["traits"] = account, e.direct.traits(now)
	} else if user%3 == 0 {
		doc["groupId"] = account
	}
	if context, has := doc["context"].(map[string]any); has && e.chance(70) {
		context["groupId"], context["ip"], context["actor"] = account, "192.0.2.1", "forged"
	}
	if e.chance(15) {
		user = e.IntN(orders)
	}
	if properties, has := doc["properties"].(map[string]any); has && e.chance(80) {
		properties["order_id"] = invalid(fmt.Sprint("o", max(user, 0)%orders))
	}
	if doc["userId"] != nil && e.chance(3) {
		doc["anonymousId"] = "account:acme" // which must not be merged
	}
}

// Direct draws an event or a trait update that is sent to an account or an order itself.
func (e *Entities) Direct(now int64) Message { return e.direct.Next(now) }
