package sdkevent

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/dotpath"
	"github.com/usher-audiences/usher/rules/audience"
)

// TraitLock lists the paths of the traits that a sender may not set. Each covers the paths below it, and a final
// asterisk matches any suffix.
type TraitLock []string

// Covers reports whether a dotted path is locked, with everything below it.
func (l TraitLock) Covers(path string) bool {
	return slices.ContainsFunc(l, func(locked string) bool { return audience.NameCovers(locked, path) || dotpath.IsBelow(path, locked) })
}

// reachesBelow reports whether the lock names a part of the value at a path.
func (l TraitLock) reachesBelow(path string) bool {
	return slices.ContainsFunc(l, func(locked string) bool { return dotpath.IsBelow(locked, path) })
}

// DropTraits removes the locked traits from every place where a rule can read them, and returns their distinct
// paths, sorted. An identify call keeps each top-level trait whose JSON value withdraws a consent.
func (e *Event) DropTraits(lock TraitLock, withdraws func(name string, value []byte) bool) []string {
	kind, _ := textOf(e.kind)
	identifies := strings.EqualFold(kind, "identify")
	f := traitFilter{lock: lock}
	if identifies {
		f.withdraws = withdraws
	}
	e.traits = f.traits(e.traits)
	// The decoder takes context.traits in place of empty traits. The call did not set those, and they may be stale.
	emptied := identifies && len(f.dropped) > 0 && string(e.traits) == "{}"
	f.context(&e.context, emptied)
	slices.Sort(f.dropped)
	return slices.Compact(f.dropped)
}

// traitFilter copies JSON without the locked traits. It reads paths as package rules does: names are unescaped, a
// name may have dots, and a path continues in each row of a list. It checks all duplicates of a member.
//
// The JSON has been scanned before, so no read fails.
type traitFilter struct {
	lock      TraitLock
	withdraws func(name string, value []byte) bool // nil unless the call can withdraw a consent
	scanner   scanner
	dropped   []string
}

// context filters context.traits, or removes it entirely, and filters members such as "traits.plan".
func (f *traitFilter) context(context *editable, removeTraits bool) {
	if !context.contains([]byte("traits")) && !context.contains([]byte(`\u`)) {
		return
	}
	var kept editableBuilder
	changed := false
	context.each(func(written, sent []byte) {
		name, value := memberName(written), sent
		path, dotted := strings.CutPrefix(name, "traits.")
		switch {
		case name == "traits" && removeTraits:
			value = nil
		case name == "traits":
			value = f.traits(sent)
		case dotted && f.lock.Covers(path):
			f.dropped = append(f.dropped, path)
			value = nil
		case dotted:
			value = f.below(path+".", sent)
		}
		changed = changed || len(value) != len(sent)
		kept.add(written, value)
	})
	if changed {
		*context = kept.close()
	}
}

func (f *traitFilter) traits(traits []byte) []byte { return f.below("", traits) }

// below filters a value whose members' paths begin with a prefix. It returns the value itself if it has nothing locked.
func (f *traitFilter) below(prefix string, value []byte) []byte {
	if value == nil {
		return nil
	}
	before := len(f.dropped)
	f.scanner.reset(finite(value), value)
	kept, _ := f.appendValue(make([]byte, 0, len(value)), prefix)
	if len(f.dropped) == before {
		return value
	}
	return kept
}

// appendValue appends what is kept of the scanner's next value.
func (f *traitFilter) appendValue(out []byte, prefix string) ([]byte, error) {
	switch f.scanner.d.PeekKind() {
	case '{':
		out = append(out, '{')
		err := f.scanner.object(func(name []byte) (err error) {
			out, err = f.appendMember(out, prefix, name)
			return err
		})
		return append(out, '}'), err
	case '[':
		out = append(out, '[')
		err := f.scanner.array(func() (err error) {
			out, err = f.appendValue(appendComma(out), prefix)
			return err
		})
		return append(out, ']'), err
	default:
		value, err := f.scanner.value()
		return append(out, value...), err
	}
}

// appendMember appends what is kept of the member whose name the scanner has just read.
func (f *traitFilter) appendMember(out []byte, prefix string, name []byte) ([]byte, error) {
	path := prefix + memberName(name)
	locked := f.lock.Covers(path)
	if !locked && f.lock.reachesBelow(path) {
		return f.appendValue(appendName(out, name), path+".")
	}
	value, err := f.scanner.value()
	if locked && (prefix != "" || f.withdraws == nil || !f.withdraws(path, value)) {
		f.dropped = append(f.dropped, path)
		return out, err
	}
	return append(appendName(out, name), value...), err
}
