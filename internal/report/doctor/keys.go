package doctor

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/dotpath"
	"github.com/usher-audiences/usher/internal/base/shell"
	"github.com/usher-audiences/usher/internal/broker/leader"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const checkKeys = "keys"

// scopedTrait is the path of a trait of an entity, or of users if the scope is empty.
type scopedTrait struct{ scope, path string }

// ruleTraits has the traits that rules read and that pages can reach. A value is true once a sync is known to supply it.
type ruleTraits map[scopedTrait]bool

// ruleTraitsOf leaves out carried fields and the ids of models' rows, which ignore pages unless they ask for their values.
func ruleTraitsOf(definitions []*audience.Definition) ruleTraits {
	reachable := map[string]bool{"": true}
	for _, d := range definitions {
		if d.Entity != nil {
			reachable[d.Entity.Name] = d.Entity.Groups
		}
	}
	traits := make(ruleTraits)
	for _, d := range definitions {
		if !reachable[d.Scope] {
			continue
		}
		var ignoresPages audience.Condition // the source of an id, which follows its keyword
		audience.Walk(d.When, func(c audience.Condition) {
			if rows, ok := c.(*audience.ModelRows); ok && !rows.FromPages {
				ignoresPages = rows.ID.Of
			}
			if c == ignoresPages {
				return
			}
			for _, read := range audience.TraitsRead(c) {
				traits[scopedTrait{d.Scope, read.Path}] = false
			}
		})
	}
	return traits
}

// supply marks the paths of a scope that are read from a top-level trait for which sets is true.
func (ts ruleTraits) supply(scope string, sets func(name string) bool) {
	for t, supplied := range ts {
		root, _, _ := strings.Cut(t.path, ".")
		if !supplied && t.scope == scope {
			ts[t] = sets(t.path) || sets(root)
		}
	}
}

// supplyUpdate counts a server's trait update, which is the only trace that "usher sync" leaves in an installation.
func (ts ruleTraits) supplyUpdate(u *rules.TraitUpdate, decoder *rules.RuleSet) {
	ts.supply(decoder.ScopeOf(u.Key), func(name string) bool {
		_, set := u.Traits[name]
		return set && !u.Public
	})
}

// lockable returns the supplied paths, sorted, except those whose lock would drop a part of a guests' trait.
func (ts ruleTraits) lockable(ofGuests []string) (paths []string) {
	for t, supplied := range ts {
		overlaps := func(other string) bool {
			return other == t.path || dotpath.IsBelow(other, t.path) || dotpath.IsBelow(t.path, other)
		}
		if supplied && control.IsTraitPattern(t.path) && !slices.ContainsFunc(ofGuests, overlaps) {
			paths = append(paths, t.path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// guestTraits returns the consents and the channels' addresses, which guests set from pages.
func (r *siteReport) guestTraits() (paths []string) {
	for _, d := range r.definitions {
		if d.Consent() != "" {
			paths = append(paths, d.Consent())
		}
	}
	for i := range r.resources {
		var channel struct{ Address struct{ Trait string } }
		if r.resources[i].Kind == control.KindChannel && json.Unmarshal(r.resources[i].Spec, &channel) == nil {
			paths = append(paths, channel.Address.Trait)
		}
	}
	return paths
}

// keyFindings reports the traits that a sync supplies, a rule reads and a public key may set.
func (r *siteReport) keyFindings(ctx context.Context, conn *bus.Conn, kinds control.Kinds, partitions int, latest *sample) []finding {
	if len(latest.traits) == 0 {
		return nil
	}
	keys, err := conn.WriteKeys().List(ctx)
	keys = slices.DeleteFunc(keys, func(key bus.WriteKey) bool { return !key.Public })
	if len(keys) > 0 {
		err = latest.addSyncs(ctx, conn, kinds, partitions)
	}
	if err != nil {
		return []finding{notChecked(checkKeys, err)}
	}
	return unlockedTraits(latest.traits.lockable(r.guestTraits()), keys)
}

// addSyncs adds the stored syncs' columns, and each log's last trait update, which on a busy site precedes the sample.
func (s *sample) addSyncs(ctx context.Context, conn *bus.Conn, kinds control.Kinds, partitions int) error {
	for _, kind := range kinds {
		if kind.Supplied == nil {
			continue
		}
		stored, err := kind.Supplied(ctx, conn)
		if err != nil {
			return err
		}
		for scope, names := range stored {
			s.traits.supply(scope, func(name string) bool { return slices.Contains(names, name) })
		}
	}
	for p := range partitions {
		m, err := leader.Get(ctx, conn.NATS(), subject.LogStream(p), leader.Query{Last: subject.Log(p, subject.KindTraits)})
		if err != nil {
			return err
		}
		if m == nil {
			continue
		}
		if u, err := rules.DecodeTraits(m.Data, membership.JSON); err == nil { // a sync sends JSON
			s.traits.supplyUpdate(u, s.decoder)
		}
	}
	return nil
}

// unlockedTraits returns one note for the paths that some of the public keys may set, or nil.
func unlockedTraits(paths []string, keys []bus.WriteKey) []finding {
	var open, commands []string
	for i := range keys {
		key := &keys[i]
		missing := slices.DeleteFunc(slices.Clone(paths), sdkevent.TraitLock(key.ServerOnlyTraits).Covers)
		if len(missing) > 0 {
			open = append(open, missing...)
			commands = append(commands, "`"+lockCommand(key, missing)+"`")
		}
	}
	if len(open) == 0 {
		return nil
	}
	slices.Sort(open)
	return []finding{{Finding: bus.Finding{
		Severity: bus.Note, Check: checkKeys,
		Found: "a sync supplies these traits and a rule reads them, but a page may set them where the sync has not: " +
			strings.Join(slices.Compact(open), ", "),
		Remedy: "if they grant access or rewards, run " + listCommands(commands) + "; the values that guests send themselves then stop counting",
	}}}
}

// lockCommand repeats the key's locks, because the flag replaces the whole list.
func lockCommand(key *bus.WriteKey, paths []string) string {
	flag := "--server-only-traits " + shell.Quote(strings.Join(slices.Concat(key.ServerOnlyTraits, paths), ","))
	return updateCommand(key, flag)
}

func updateCommand(key *bus.WriteKey, flag string) string {
	if strings.HasPrefix(key.Name, "-") {
		return "usher keys update " + flag + " -- " + shell.Quote(key.Name)
	}
	return "usher keys update " + shell.Quote(key.Name) + " " + flag
}
