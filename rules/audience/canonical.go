package audience

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/rules/membership"
)

// Canonical returns the definition as canonical JSON: conditions have explicit defaults, keys are sorted,
// durations are whole milliseconds, and source positions are dropped. Definitions that differ only in layout,
// comments, key order or format (YAML or JSON) have equal bytes.
//
// [Parse] accepts the result, and returns an equal definition except for source positions.
func (d *Definition) Canonical() []byte {
	out := d.canonicalHead()
	canonicalSet(&out, "name", d.Name)
	canonicalSet(&out, "description", d.Description)
	canonicalSet(&out, "scope", d.Scope)
	canonicalSet(&out, "follow", d.Follow)
	canonicalSet(&out, "everyone", d.Everyone)
	canonicalSet(&out, "status", [...]string{"", "paused", "shadow"}[d.Status])
	canonicalSet(&out, "hold_for", d.HoldFor)
	canonicalSet(&out, "linger", d.Linger)
	canonicalSet(&out, "cooldown", d.Cooldown)
	canonicalSet(&out, "on_session_end", [...]string{"", "exit"}[d.OnSessionEnd])
	if d.Schedule != nil {
		out.set("schedule", d.Schedule.canonical())
	}
	if d.EnterDuring != nil {
		out.set("enter_during", canonicalForm{}.hours(d.EnterDuring))
	}
	if d.MaxEntries != nil {
		out.set("max_entries", d.MaxEntries.canonical())
	}
	if d.Backfill > 0 {
		out.set("backfill", canonicalText(map[string]any{"replay": d.Backfill}))
	}
	if len(d.Tests) > 0 {
		out.set("tests", canonicalText(mapped(d.Tests, canonicalTest)))
	}
	return out.append(nil)
}

// Digest returns the SHA-256 of the canonical form, in lower-case hex. It is the definition's content address
// in storage.
func (d *Definition) Digest() string {
	sum := sha256.Sum256(d.Canonical())
	return hex.EncodeToString(sum[:])
}

// canonicalObject is a JSON object under construction, whose members are already encoded.
type canonicalObject []canonicalMember

type canonicalMember struct{ name, text string }

func (o *canonicalObject) set(name, text string) { *o = append(*o, canonicalMember{name, text}) }

// append appends the object, its members sorted by name.
func (o canonicalObject) append(dst []byte) []byte {
	slices.SortFunc(o, func(a, b canonicalMember) int { return strings.Compare(a.name, b.name) })
	size := len("{}")
	for i := range o {
		size += len(o[i].name) + len(o[i].text) + len(`"":,`)
	}
	dst = append(slices.Grow(dst, size), '{')
	for i := range o {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(appendCanonical(dst, o[i].name), ':')
		dst = append(dst, o[i].text...)
	}
	return append(dst, '}')
}

func (o canonicalObject) text() string { return string(o.append(nil)) }

// canonicalText returns a plain value as JSON.
func canonicalText(v any) string { return string(appendCanonical(nil, v)) }

func canonicalTexts[T any](of []T) []string {
	return mapped(of, func(v T) string { return canonicalText(v) })
}

// canonicalArray joins encoded members into a JSON array.
func canonicalArray(members []string) string { return "[" + strings.Join(members, ",") + "]" }

// canonicalSet adds a member unless it has the zero value, which an absent key means.
func canonicalSet[T comparable](out *canonicalObject, name string, value T) {
	var zero T
	if value != zero {
		out.set(name, canonicalText(value))
	}
}

// mapped returns the form of each item.
func mapped[T, Form any](items []T, form func(T) Form) []Form {
	out := make([]Form, len(items))
	for i, item := range items {
		out[i] = form(item)
	}
	return out
}

func canonicalTest(t Test) any {
	out := map[string]any{
		"start":    time.UnixMilli(t.Start).UTC().Format("2006-01-02T15:04:05.000Z07:00"),
		"timeline": mapped(t.Timeline, canonicalInput),
		"expect": slices.Concat(mapped(t.Expect, canonicalExpectation), mapped(t.Attributes, func(a TestAttributes) any {
			return withKey(map[string]any{"at": a.At, "attributes": a.Values}, a.Key)
		}), mapped(t.Conversions, canonicalConversion)),
	}
	if t.HeldOut {
		out["held_out"] = true
	}
	if t.Name != "" {
		out["name"] = t.Name
	}
	if t.Traits != nil {
		out["traits"] = t.Traits
	}
	return out
}

func canonicalExpectation(e TestExpectation) any {
	kind := membership.Exited
	if e.Entered {
		kind = membership.Entered
	}
	out := map[string]any{"at": e.At, kind.String(): true}
	if e.Data != "" {
		out["data"] = jsontext.Value(e.Data)
	}
	return withKey(out, e.Key)
}

func withKey(line map[string]any, key membership.UserKey) map[string]any {
	if key != "" {
		line["key"] = string(key)
	}
	return line
}

func canonicalInput(in TestInput) any {
	out := map[string]any{}
	maps.Copy(out, in.Event)
	out["at"] = in.At
	switch {
	case in.Call == "traits", in.Call == "rows", in.Call == "":
	case in.Name != "":
		out[in.Call] = in.Name
	default:
		out[in.Call] = nil
	}
	return out
}

// appendCanonical appends v as compact JSON with sorted keys. It accepts plain values, ints and Millis.
func appendCanonical(dst []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(dst, "null"...)
	case bool:
		return strconv.AppendBool(dst, v)
	case int:
		return strconv.AppendInt(dst, int64(v), 10)
	case float64:
		return canonicalNumber(dst, v)
	case jsontext.Value:
		return append(dst, v...)
	case Millis:
		return fmt.Appendf(dst, `"%dms"`, int64(v))
	case string:
		// The only error is invalid UTF-8, which AppendQuote replaces.
		dst, _ = jsontext.AppendQuote(dst, v)
		return dst
	case []any:
		dst = append(dst, '[')
		for i, item := range v {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendCanonical(dst, item)
		}
		return append(dst, ']')
	case map[string]any:
		dst = append(dst, '{')
		for i, name := range slices.Sorted(maps.Keys(v)) {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = append(appendCanonical(dst, name), ':')
			dst = appendCanonical(dst, v[name])
		}
		return append(dst, '}')
	}
	panic(fmt.Sprintf("rules: %T is not a plain value", v))
}

// canonicalNumber appends the shortest decimal that parses back to f. Negative zero becomes zero.
func canonicalNumber(dst []byte, f float64) []byte {
	if magnitude := math.Abs(f); magnitude != 0 && (magnitude < 1e-6 || magnitude >= 1e21) {
		return strconv.AppendFloat(dst, f, 'e', -1, 64)
	}
	return strconv.AppendFloat(dst, f+0, 'f', -1, 64)
}

// CanonicalCondition returns a condition's identity. Conditions with equal identities count the same events
// and have the same result, for every user and log.
//
// The identity ignores the order of a group's members, of where's properties and of value lists; the spelling
// of durations, numbers, times and defaults; and the names of sequence steps. Conditions with different
// identities may still be equivalent.
func CanonicalCondition(c Condition) string {
	return c.canonical(canonicalForm{identity: true})
}

// CanonicalMatch returns the identity of an event filter, as [CanonicalCondition] does for a condition. A
// match in a sequence may refer to steps by name; such identities are comparable only within that sequence.
func CanonicalMatch(m *Match) string {
	return canonicalForm{identity: true}.match(m).text()
}

// canonicalForm writes conditions as JSON that [Parse] accepts. With identity set, it also normalizes
// differences that do not affect the meaning.
type canonicalForm struct {
	identity bool
	// steps maps the names of a sequence's steps to their numbers.
	steps map[string]int
}

func (f canonicalForm) members(of []Condition) []string {
	return f.sorted(mapped(of, func(c Condition) string { return c.canonical(f) }))
}

// sorted sorts texts whose order is irrelevant, if f writes an identity.
func (f canonicalForm) sorted(texts []string) []string {
	if f.identity {
		slices.Sort(texts)
	}
	return texts
}

// ref returns a reference; as an identity it names the step by number.
func (f canonicalForm) ref(ref string) string {
	step, path, _ := strings.Cut(ref, ".")
	if n, ok := f.steps[step]; ok && f.identity {
		return fmt.Sprintf("#%d.%s", n, path)
	}
	return ref
}

// value returns a condition that compares the value at a path.
func (f canonicalForm) value(word string, c *Comparison) string {
	out := f.operators(c.Operators, canonicalObject{{word, canonicalText(c.Path)}})
	f.letterCase(&out, c.IgnoreCase, c.ExactCase)
	return out.text()
}

// letterCase adds ci. An explicit false only silences findings, so it is no part of an identity.
func (f canonicalForm) letterCase(out *canonicalObject, ignore, exact bool) {
	if ignore || (exact && !f.identity) {
		out.set("ci", canonicalText(ignore))
	}
}
