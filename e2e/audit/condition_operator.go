package audit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/usher-audiences/usher/rules/audience"
)

// missing stands for a value that is absent or null.
var missing any

// at looks a path up: as one name, and if nothing is there, step by step.
// Anything that is not there is missing.
func at(root any, path string) any {
	fields, _ := root.(map[string]any)
	if fields[path] != missing {
		return fields[path]
	}
	return descend(fields, strings.Split(path, "."))
}

// members are the values that a value stands for: those of a list, or itself.
func members(v any) []any {
	if v == missing {
		return nil
	}
	if all, isList := v.([]any); isList {
		return all
	}
	return []any{v}
}

// holds reports whether a value satisfies every operator of a comparison at now. One member must satisfy all
// positive operators. A negative operator negates its positive form over all members.
func holds(v any, c *audience.Comparison, now int64) bool {
	var positive []audience.Operator
	for _, op := range c.Operators {
		if op.Version {
			v = versionsOf(v)
		}
		opposite, denies := map[audience.Op]audience.Op{
			audience.OpNeq: audience.OpEq, audience.OpNotIn: audience.OpIn, audience.OpNotContains: audience.OpContains,
		}[op.Op]
		switch rows, isSome := op.Operand.(*audience.Rows); {
		case isSome:
			return someHolds(v, rows, now)
		case denies:
			op.Op = opposite
			if someFits(v, []audience.Operator{op}, c.IgnoreCase, now) {
				return false
			}
		case op.Op == audience.OpExists:
			if (v != missing) != op.Operand.(bool) { //nolint:forcetypeassert // the parser's promise
				return false
			}
		case op.Op == audience.OpBlank:
			if op.Operand != any(isBlank(v)) {
				return false
			}
		case op.Op == audience.OpIncludesAll:
			for _, wanted := range members(op.Operand) {
				if !someFits(v, []audience.Operator{{Op: audience.OpEq, Operand: wanted}}, c.IgnoreCase, now) {
					return false
				}
			}
			if !someFits(v, nil, false, now) {
				return false
			}
		default:
			positive = append(positive, op)
		}
	}
	return len(positive) == 0 || someFits(v, positive, c.IgnoreCase, now)
}

// isBlank reports whether a value has nothing but white space, empty objects and lists of those.
func isBlank(v any) bool {
	switch v := v.(type) {
	case string:
		return !strings.ContainsFunc(v, func(r rune) bool { return !unicode.Is(unicode.White_Space, r) })
	case map[string]any:
		return len(v) == 0
	case []any:
		return !slices.ContainsFunc(v, func(member any) bool { return !isBlank(member) })
	}
	return v == missing
}

// someFits reports whether one member of a value satisfies all operators. Lists and objects satisfy none.
func someFits(v any, ops []audience.Operator, ci bool, now int64) bool {
	return slices.ContainsFunc(members(v), func(member any) bool {
		if _, isText := textOf(member); !isText {
			return false
		}
		for _, op := range ops {
			if !fits(member, op, ci, now) {
				return false
			}
		}
		return true
	})
}

// fits applies one positive operator to one value. The operand is a literal, or a referenced value, which
// counts as its text.
func fits(v any, op audience.Operator, ci bool, now int64) bool {
	if op.Version {
		return fitsVersion(v, op)
	}
	text, _ := textOf(v)
	if op.Ref != "" {
		return slices.ContainsFunc(members(op.Operand), func(referred any) bool {
			other, isText := textOf(referred)
			if _, both := number(v); !both && isOrder(op.Op) {
				return isText && inOrder(compareTexts(text, other, ci), op.Op)
			}
			return isText && fits(v, audience.Operator{Op: op.Op, Operand: other}, ci, now)
		})
	}
	switch op.Op {
	case audience.OpEq, audience.OpIn, audience.OpIncludes, audience.OpIncludesAny:
		return slices.ContainsFunc(members(op.Operand), func(wanted any) bool { return equal(v, wanted, ci) })
	case audience.OpBetween:
		ends := members(op.Operand)
		return ordered(v, audience.OpGte, ends[0], ci) && ordered(v, audience.OpLte, ends[1], ci)
	case audience.OpBefore, audience.OpAfter:
		return dated(v, op)
	case audience.OpWithinLast, audience.OpMoreThanAgo, audience.OpWithinNext:
		return aged(v, op, now)
	case audience.OpMatches:
		return matchesPattern(text, op.Operand, ci)
	case audience.OpContains, audience.OpStartsWith, audience.OpEndsWith:
		return hasPart(text, op, ci)
	}
	return ordered(v, op.Op, op.Operand, ci)
}

// equal compares a value as the operand's own type says.
func equal(v, operand any, ci bool) bool {
	switch operand := operand.(type) {
	case string:
		text, _ := textOf(v)
		return compareTexts(text, operand, ci) == 0
	case bool:
		text, _ := textOf(v)
		n, isNumber := number(v)
		if operand {
			return text == "true" || text == "True" || text == "TRUE" || text == "t" || isNumber && n == 1
		}
		return text == "false" || text == "False" || text == "FALSE" || text == "f" || isNumber && n == 0
	}
	wanted, _ := number(operand)
	n, isNumber := number(v)
	return isNumber && n == wanted
}

// ordered compares numerically if the operand reads as a number, and else as text.
func ordered(v any, op audience.Op, operand any, ci bool) bool {
	limit, isNumber := number(operand)
	if !isNumber {
		text, _ := textOf(v)
		other, _ := textOf(operand)
		return inOrder(compareTexts(text, other, ci), op)
	}
	n, isNumber := number(v)
	switch {
	case !isNumber:
		return false
	case n < limit:
		return inOrder(-1, op)
	case n > limit:
		return inOrder(1, op)
	}
	return inOrder(0, op)
}

func compareTexts(a, b string, ci bool) int {
	if ci {
		a, b = fold(a), fold(b)
	}
	return strings.Compare(a, b)
}

func isOrder(op audience.Op) bool {
	return slices.Contains([]audience.Op{audience.OpGt, audience.OpGte, audience.OpLt, audience.OpLte}, op)
}

func inOrder(sign int, op audience.Op) bool {
	switch op {
	case audience.OpGt:
		return sign > 0
	case audience.OpGte:
		return sign >= 0
	case audience.OpLt:
		return sign < 0
	}
	return sign <= 0
}

func matchesPattern(text string, operand any, ci bool) bool {
	pattern, _ := operand.(string)
	if ci {
		pattern = "(?i)" + pattern
	}
	return regexp.MustCompile(pattern).MatchString(text)
}

func hasPart(text string, op audience.Operator, ci bool) bool {
	part, _ := textOf(op.Operand)
	if ci {
		text, part = fold(text), fold(part)
	}
	switch op.Op {
	case audience.OpStartsWith:
		return strings.HasPrefix(text, part)
	case audience.OpEndsWith:
		return strings.HasSuffix(text, part)
	}
	return strings.Contains(text, part)
}

func dated(v any, op audience.Operator) bool {
	d, isDate := date(v)
	limit, other := date(op.Operand)
	if !isDate || !other {
		return false
	}
	if op.Op == audience.OpBefore {
		return d.Before(limit)
	}
	return d.After(limit)
}

// date reads an instant: as an event's timestamp has it, or a day.
func date(v any) (time.Time, bool) {
	if day, isText := v.(string); isText && len(day) == len(time.DateOnly) {
		if t, err := time.Parse(time.DateOnly, day); err == nil {
			return t, true
		}
	}
	if t, isDate := parseTimestamp(v); isDate {
		return t, true
	}
	return earlyUnixTime(v)
}

var (
	wholeNumber = regexp.MustCompile(`^(-?[1-9]\d{0,12})(\.0+)?$`)
	dayIn2000   = regexp.MustCompile(`^([0-2]\d|3[01]){2}2000$`)
)

// earlyUnixTime reads seconds or milliseconds from 1900 to September 2001.
func earlyUnixTime(v any) (time.Time, bool) {
	text, _ := textOf(v)
	form := wholeNumber.FindStringSubmatch(text)
	if len(form) < 2 || dayIn2000.MatchString(form[1]) {
		return time.Time{}, false
	}
	n, _ := strconv.ParseInt(form[1], 10, 64)
	t := time.UnixMilli(n).UTC()
	if -1e10 < n && n < 1e10 {
		t = time.Unix(n, 0).UTC()
	}
	from1970 := t.Sub(time.Unix(0, 0)).Abs()
	round := t.Minute()%30 == 0 && t.Second() == 0 && t.Nanosecond() == 0
	return t, t.Year() >= 1900 && t.Unix() < 1e9 && (from1970 >= 1e8*time.Second || from1970 >= 1e7*time.Second && round)
}

// instant reads RFC 3339.
func instant(s string) (time.Time, bool) {
	s = strings.ToUpper(s)
	if !rfc3339.MatchString(s) {
		return time.Time{}, false
	}
	if s[17:19] != "60" {
		t, err := time.Parse(time.RFC3339, s)
		return t, err == nil
	}
	t, err := time.Parse(time.RFC3339, s[:17]+"59"+s[19:])
	utc := t.UTC()
	return t.Add(time.Second), err == nil && utc.Hour() == 23 && utc.Minute() == 59
}

// rfc3339 matches an upper-cased instant. It is stricter than [time.Parse], which also accepts a one-digit
// hour, a comma before the fraction and an offset of a day.
var rfc3339 = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]([01]\d|2[0-3]):[0-5]\d)$`)

// textOf returns the text of a scalar. Lists, objects and missing values have none.
func textOf(v any) (text string, isText bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case bool:
		return strconv.FormatBool(v), true
	case float64:
		if v == 0 {
			return "0", true // also of -0
		}
		return strconv.FormatFloat(v, 'f', -1, 64), true
	case json.Number: // a whole one
		if v == "-0" {
			return "0", true
		}
		return v.String(), true
	}
	return "", false
}

// number is a number, or a text that is written as one.
func number(v any) (float64, bool) {
	switch v := v.(type) {
	case float64:
		return v, true
	case audience.Millis:
		return float64(v), true
	case json.Number:
		n, err := v.Float64()
		return n, err == nil
	case string:
		if decimal.MatchString(v) {
			n, err := strconv.ParseFloat(v, 64)
			return n, err == nil
		}
	}
	return 0, false
}

var decimal = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+)?$`)

// fold is Unicode simple case folding, rune by rune: to lower case, but for
// Cherokee.
func fold(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.SimpleFold(r) == r {
			return r
		}
		if unicode.Is(unicode.Cherokee, r) {
			return unicode.ToUpper(r)
		}
		return unicode.ToLower(unicode.ToUpper(r))
	}, s)
}

var versionForm = regexp.MustCompile(`^[vV]?(\d+)(?:\.(\d+))?(?:\.(\d+))?(?:\.(\d+))?(?:-([0-9A-Za-z-]+(?:\.[0-9A-Za-z-]+)*))?(?:\+[0-9A-Za-z-]+(?:\.[0-9A-Za-z-]+)*)?$`)

// versionKey turns a version into texts that sort as it does; nil if it is none.
func versionKey(v any) []string {
	text, _ := textOf(v)
	parts := versionForm.FindStringSubmatch(text)
	if parts == nil {
		return nil
	}
	padded := func(digits string) string {
		digits = strings.TrimLeft(digits, "0")
		return fmt.Sprintf("%06d%s", len(digits), digits)
	}
	key := []string{padded(parts[1]), padded(parts[2]), padded(parts[3]), padded(parts[4])}
	if parts[5] == "" {
		return append(key, "release")
	}
	key = append(key, "prerelease")
	for _, identifier := range strings.Split(parts[5], ".") {
		if strings.Trim(identifier, "0123456789") == "" {
			key = append(key, "number "+padded(identifier))
		} else {
			key = append(key, "word "+identifier)
		}
	}
	return key
}

// versionsOf keeps the members of a value that are versions. Anything else is missing.
func versionsOf(v any) any {
	kept := slices.DeleteFunc(slices.Clone(members(v)), func(member any) bool { return versionKey(member) == nil })
	if len(kept) == 0 {
		return missing
	}
	return kept
}

// fitsVersion is one positive operator on one version.
func fitsVersion(v any, op audience.Operator) bool {
	sign := func(operand any) int { return slices.CompareFunc(versionKey(v), versionKey(operand), cmp.Compare) }
	operands := members(op.Operand)
	switch op.Op {
	case audience.OpEq, audience.OpIn:
		return slices.ContainsFunc(operands, func(operand any) bool { return sign(operand) == 0 })
	case audience.OpBetween:
		return sign(operands[0]) >= 0 && sign(operands[1]) <= 0
	}
	return inOrder(sign(op.Operand), op.Op)
}
