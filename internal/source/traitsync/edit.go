package traitsync

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/usher-audiences/usher/internal/base/textlist"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/naming"
)

// An edit can give a cell another value although the source is the same. Say that mrr gets the type number, and that
// Ann has opted in since the last run. Her mrr turns from "1,200" into 1200, which is no news, but her opt-in is.
// So the next run sends her two updates: mrr as imported, and then the opt-in as in any other run.

// mapping is how a run turns a table's columns into traits.
type mapping struct {
	Columns map[string]string   `json:"columns,omitempty"` // the selected ones, by trait
	Types   map[string]string   `json:"types,omitempty"`   // by column, as declared
	Lists   map[string]*mapping `json:"lists,omitempty"`
	Newest  Newest              `json:"newest,omitzero"` // of a list
	// Settings is a hash of the other settings that decide the values, such as the queries. A list has none.
	Settings string `json:"settings,omitempty"`
}

func (f Feed) mapping() *mapping {
	m := tableMapping(&f.People)
	settings := settingsOf(&f.People)
	for _, name := range f.listNames() {
		list := f.Lists[name]
		m.Lists[name] = tableMapping(&list)
		m.Lists[name].Newest = f.Newest[name]
		settings += name + settingsOf(&list)
	}
	m.Settings = strconv.FormatUint(xxhash.Sum64String(settings), 16)
	return m
}

func tableMapping(t *source.Table) *mapping {
	m := &mapping{Columns: make(map[string]string), Types: maps.Clone(t.Types), Lists: make(map[string]*mapping)}
	for _, c := range t.Columns {
		m.Columns[c.As] = c.Name
	}
	return m
}

func settingsOf(t *source.Table) string {
	return fmt.Sprintf("%q", []string{t.Name, t.Query, t.Key, t.Encoding, t.Sheet})
}

func (m *mapping) columnOf(trait string) string { return cmp.Or(m.Columns[trait], trait) }

// typesOf returns the declarations that may apply to a column, which they can spell in several ways.
func (m *mapping) typesOf(column string) map[string]string {
	types := maps.Clone(m.Types)
	maps.DeleteFunc(types, func(name, _ string) bool { return naming.Plain(name) != naming.Plain(column) })
	return types
}

func (m *mapping) retypes(before *mapping, column string) bool {
	return !maps.Equal(m.typesOf(column), before.typesOf(column))
}

// affects reports whether a trait has another column, type or limit than before.
func (m *mapping) affects(before *mapping, trait string) bool {
	is, was := m.Lists[trait], before.Lists[trait]
	switch {
	case is == nil && was == nil:
		return m.columnOf(trait) != before.columnOf(trait) || m.retypes(before, m.columnOf(trait))
	case is == nil || was == nil:
		return true
	}
	return !maps.Equal(is.Columns, was.Columns) || !maps.Equal(is.Types, was.Types) || is.Newest != was.Newest
}

// affectsAll reports whether an edit of the key, owner or cursor may give whole rows to other users.
func (m *mapping) affectsAll(before *mapping, f *Feed) bool {
	if cursor := f.People.Cursor; cursor != nil && m.retypes(before, cursor.Column) {
		return true
	}
	return m.retypes(before, f.People.Key) || (f.Owner != "" && m.affects(before, f.Owner))
}

// replacesType reports whether an earlier declaration is changed or removed, so that rows which did not fit it may
// now be read.
func (m *mapping) replacesType(before *mapping) bool {
	for column, kind := range before.Types {
		if m.Types[column] != kind {
			return true
		}
	}
	return false
}

// limitsList reports whether a list has a new limit or fewer columns, so that rows which were too large may now fit.
func (m *mapping) limitsList(before *mapping) bool {
	for name, list := range m.Lists {
		was := before.Lists[name]
		if was == nil {
			continue
		}
		newLimit := list.Newest.Rows > 0 && list.Newest != was.Newest
		if newLimit || list.dropsColumn(was) {
			return true
		}
	}
	return false
}

// dropsColumn reports whether a column is no longer selected. A table without a selection has all of its columns.
func (m *mapping) dropsColumn(before *mapping) bool {
	if len(m.Columns) == 0 {
		return false
	}
	selected := slices.Collect(maps.Values(m.Columns))
	for _, column := range before.Columns {
		if !slices.Contains(selected, column) {
			return true
		}
	}
	return len(before.Columns) == 0
}

// withoutNewerOptions returns the most that a run without a recorded mapping can have declared.
func (m *mapping) withoutNewerOptions() *mapping {
	older := &mapping{Columns: m.Columns, Types: maps.Clone(m.Types), Lists: make(map[string]*mapping)}
	maps.DeleteFunc(older.Types, func(_, kind string) bool { return textlist.IsType(kind) || source.IsLocalType(kind) })
	for name, list := range m.Lists {
		older.Lists[name] = list.withoutNewerOptions()
	}
	return older
}

// edited is what the edits since the last finished run affect. It grows until a run finishes, because an interrupted
// one has sent some values, even if its edit is then undone.
type edited struct {
	Traits []string `json:"traits,omitempty"`
	All    bool     `json:"all,omitempty"`
	// Repairs is set if rows that earlier runs skipped may now be read. Their changes can be of any age.
	Repairs bool `json:"repairs,omitempty"`
}

// noteEdits records a run's mapping, and what differs from the previous run's.
func (s *shape) noteEdits(previous *shape, f *Feed) {
	s.Mapping = f.mapping()
	s.Edited = previous.Edited
	s.Skipped = previous.Skipped
	before := cmp.Or(previous.Mapping, s.Mapping.withoutNewerOptions())
	for _, trait := range missingFrom(s.Edited.Traits, s.Names) {
		if s.Mapping.affects(before, trait) {
			s.Edited.Traits = append(s.Edited.Traits, trait)
		}
	}
	s.Edited.All = s.Edited.All || s.Mapping.affectsAll(before, f)
	unrecorded := previous.Mapping == nil && previous.Rows != nil // release 0.8.0 does not say whether it skipped rows
	repairsCells := s.Skipped && (s.Mapping.replacesType(before) || len(s.Gone) > 0)
	repairsSizes := (s.Skipped || unrecorded) && s.Mapping.limitsList(before)
	if repairsCells || repairsSizes {
		s.Edited.Repairs, s.NewRows = true, true
	}
}

// reloadEffect says what the next run imports after an edit for which [readsDifferently] holds.
func reloadEffect(before, after []byte) (effect string, whole bool) {
	if s, _ := decodeSpec(after); s.Model != "" { // a run reports an invalid one
		return "the next run of this model's sync is silent, so its pending changes will fire no trigger", false
	}
	feed := unlocatedFeed(after)
	was, is := unlocatedFeed(before).mapping(), feed.mapping()
	if was.Settings != is.Settings || is.affectsAll(was, &feed) {
		return "run the sync before this edit, with `usher schedules run`: the next run is imported as a whole, " +
			"so pending changes will fire no trigger, and pending opt-ins will not count", true
	}
	return "the next run imports the edited columns, so their pending changes and opt-ins will not count; " +
		"those of other columns will, if the sync has run since all nodes were upgraded", false
}

// unlocatedFeed returns a document's feed without its sources.
func unlocatedFeed(document []byte) Feed {
	s, _ := decodeSpec(document) // a run reports an invalid one
	f := Feed{People: s.at(""), Owner: s.Owner, Lists: make(map[string]source.Table)}
	if s.Cursor != "" {
		f.People.Cursor = &source.Cursor{Column: s.Cursor}
	}
	for name, list := range s.Lists {
		if list != nil {
			f.Lists[name] = list.at("")
			f.limit(name, list.Newest)
		}
	}
	return f
}

// importsCell reports whether a known user's cell differs because its column was edited, added or removed.
func (s *shape) importsCell(name string, before cellDigests) bool {
	was := before.of(name)
	added := (was == neverSet || was == inDoubt) && slices.Contains(s.NewNames, name)
	return added || slices.Contains(s.Gone, name) || slices.Contains(s.Edited.Traits, name)
}
