package audit

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The keys of each entity are audited like the users of another installation, which has only that entity's
// definitions and messages. A user whose id has a prefix that is declared later is not modelled.

// The second field of the transfers that concern entities.
const (
	copyKind = iota + 4
	ownedKind
	erasureKind
	slotKind // of a channel's limit, which changes no membership
)

// Entities is [Installation] for the keys of entities alone, in logs from which keys were erased. The logs must
// still have the messages that [Config.Erased] reports.
func Entities(cfgs []Config, logs []iter.Seq[Message]) ([]Verdict, error) {
	tls, err := readAll(cfgs, logs)
	if err != nil {
		return nil, err
	}
	markRepeats(tls)
	auditEntities(tls, false)
	return verdictsOf(tls), nil
}

// entitiesOf returns the entities that definitions declare.
func entitiesOf(defs []audience.Versioned) (all []*audience.Entity) {
	for _, d := range defs {
		if d.Entity != nil {
			all = append(all, d.Entity)
		}
	}
	return all
}

// inScope returns the audiences, attributes and caps of one scope, by revision.
func inScope(revisions map[uint64][]audience.Versioned, name string) map[uint64][]audience.Versioned {
	out := make(map[uint64][]audience.Versioned)
	for revision, defs := range revisions {
		out[revision] = slices.DeleteFunc(slices.Clone(defs), func(d audience.Versioned) bool {
			scope := d.Scope
			for _, listed := range d.Cap.Listed() {
				if i := slices.IndexFunc(defs, func(other audience.Versioned) bool { return other.Audience == listed.Audience }); i >= 0 {
					scope = defs[i].Scope
				}
			}
			return d.Entity != nil || scope != name
		})
	}
	return out
}

// addScopes adds a timeline for each entity that any revision declares.
func (tl *timeline) addScopes() {
	tl.scopes, tl.copies = make(map[string]*timeline), make(map[source]*head)
	for _, defs := range tl.cfg.Revisions {
		for _, entity := range entitiesOf(defs) {
			if tl.scopes[entity.Name] == nil {
				tl.scopes[entity.Name] = newTimeline(tl.cfg, tl.exprs, inScope(tl.cfg.Revisions, entity.Name))
			}
		}
	}
}

// revisionAt returns the revision that is active at a sequence.
func (tl *timeline) revisionAt(seq uint64) uint64 { return tl.rulesAt(seq).revision }

// rulesAt returns the rule set that is active at a sequence.
func (tl *timeline) rulesAt(seq uint64) *ruleSet {
	active := tl.ruleSets[0]
	for _, rules := range tl.ruleSets {
		if rules.seq < seq {
			active = rules
		}
	}
	return active
}

// scopeOf returns the entity whose prefix a key has at a sequence, or "".
func (tl *timeline) scopeOf(key membership.UserKey, seq uint64) string {
	if name, _, cut := strings.Cut(string(key), ":"); cut && tl.scopes[name] != nil && tl.declares(tl.revisionAt(seq), name) {
		return name
	}
	return ""
}

func (tl *timeline) declares(revision uint64, name string) bool {
	return slices.ContainsFunc(entitiesOf(tl.cfg.Revisions[revision]), func(e *audience.Entity) bool { return e.Name == name })
}

// addScopedRules gives the entities a rule change that the users' timeline has just activated. All scopes read
// the log once, for the longest span of any.
func (tl *timeline) addScopedRules(m *Message) error {
	all := []*ruleSet{tl.ruleSets[len(tl.ruleSets)-1]}
	for name, scope := range tl.scopes {
		scope.verdict.LogTime = tl.verdict.LogTime
		if err := scope.addRules(m); err != nil {
			return err
		}
		rules := scope.ruleSets[len(scope.ruleSets)-1]
		rules.scope, rules.undeclared = name, !tl.declares(rules.revision, name)
		for _, entity := range entitiesOf(tl.cfg.Revisions[rules.revision]) {
			if entity.Name == name {
				rules.createdBy, rules.owned = entity.CreatedBy, entity.Owned
			}
		}
		if rules.plan.fresh != nil {
			rules.plan.fresh.createdBy = rules.createdBy
		}
		all = append(all, rules)
	}
	var longest int64
	for _, rules := range all {
		longest = max(longest, rules.plan.longest)
	}
	for _, rules := range all {
		if rules.plan.fresh != nil {
			rules.plan.longest = longest
		}
	}
	return nil
}

// admitScoped removes the ids that name entities from a message. It reports whether the message is an entity's own.
func (tl *timeline) admitScoped(b *body, seq uint64) (own bool, err error) {
	own = tl.scopeOf(b.key, seq) != ""
	for _, id := range []*string{&b.userID, &b.anonymousID, &b.previousID} {
		if own || tl.scopeOf(membership.UserKey(*id), seq) != "" {
			*id = ""
		}
	}
	if b.groupTraits = own && !b.update && b.call == audience.GroupCall; own && b.public {
		return true, rejection(membership.ReasonReservedKey)
	}
	return own, nil
}

// addScopedTransfer appends a copy, or a list of owned entities, unless it is a duplicate.
func (tl *timeline) addScopedTransfer(s step, from source, h *head) {
	if h.kind == erasureKind && h.along.to != "" {
		s.body = &body{key: h.to, handOver: &handOver{h.writers, h.along.to}}
		tl.scoped = append(tl.scoped, s)
		return
	}
	if _, again := tl.copies[from]; again || h.kind == erasureKind || h.kind == slotKind {
		return
	}
	if tl.copies[from] = h; h.kind == copyKind {
		s.source = &from
		tl.scoped = append(tl.scoped, s)
		return
	}
	s.body = &body{key: h.to, ownedAlong: &h.along, ownedFrom: h.from}
	tl.order = append(tl.order, s)
}

// auditEntities adds the results of entities to the verdicts.
func auditEntities(logs []*timeline, usersAudited bool) {
	if len(logs[0].scopes) == 0 {
		return
	}
	differences := matchCopies(logs, usersAudited)
	logs[0].verdict.Transfers = append(logs[0].verdict.Transfers, differences...)
	for _, tl := range logs {
		for _, name := range slices.Sorted(maps.Keys(tl.scopes)) {
			tl.auditScope(name)
		}
		sortExpected(tl.verdict.Transitions)
	}
}

// auditScope audits the keys of one entity in one log.
func (tl *timeline) auditScope(name string) {
	scope, v := tl.scopes[name], &tl.verdict
	scope.verdict.LogTime = v.LogTime
	for _, s := range tl.scoped {
		if s.body == nil || !strings.HasPrefix(string(s.body.key), name+":") || tl.cfg.Erased != nil && tl.cfg.Erased(s.message.Seq) {
			continue
		}
		if scope.steps[s.body.key] = append(scope.steps[s.body.key], s); tl.scopeOf(s.body.key, s.message.Seq) != "" {
			scope.order = append(scope.order, s)
		}
	}
	auditLogs([]*timeline{scope}, false)
	scope.markRedeclared()
	found := &scope.verdict
	v.Transitions, v.Claims = append(v.Transitions, found.Transitions...), append(v.Claims, found.Claims...)
	v.Enrollments, v.HeldOut, v.Judged = append(v.Enrollments, found.Enrollments...), append(v.HeldOut, found.HeldOut...), append(v.Judged, found.Judged...)
	maps.Copy(v.uncertainties, found.uncertainties)
}

// markRedeclared marks the keys as uncertain that have copies within the backfill of a revision that declares
// their entity again. Which of them it revives depends on what its conditions retain.
func (tl *timeline) markRedeclared() {
	for _, rules := range tl.ruleSets {
		if rules.undeclared || rules.previous == nil || !rules.previous.undeclared {
			continue
		}
		for key, steps := range tl.steps {
			if !slices.ContainsFunc(steps, func(s step) bool { return s.message.Seq < rules.seq && s.at > rules.plan.until-rules.plan.longest }) {
				continue
			}
			if tl.verdict.uncertainties[key] == nil {
				tl.verdict.uncertainties[key] = make(map[membership.AudienceKey][]uncertainty)
			}
			for _, later := range tl.ruleSets {
				for name := range later.defs {
					all := tl.verdict.uncertainties[key]
					all[name] = append(all[name], uncertainty{from: membership.Position{At: rules.at, Seq: rules.seq}})
				}
			}
		}
	}
}
