package migrate

import (
	"fmt"
	"hash/fnv"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"
)

// object is a mapping of a stored definition, which is JSON with every default written out.
type object = map[string]any

func hash(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64()
}

// oldID returns the ID under which evaluation 1 stored a condition's state: the hash
// of a normal form in which equivalent spellings are equal.
func oldID(condition object) uint64 { return hash(text(normal(condition))) }

// text returns JSON as evaluation 1 wrote it.
func text(v any) string {
	switch v := v.(type) {
	case bool:
		return strconv.FormatBool(v)
	case float64:
		if size := math.Abs(v); size != 0 && (size < 1e-6 || size >= 1e21) {
			return strconv.FormatFloat(v, 'e', -1, 64)
		}
		return strconv.FormatFloat(v+0, 'f', -1, 64)
	case string:
		quoted, _ := jsontext.AppendQuote(nil, v) // invalid UTF-8 is replaced
		return string(quoted)
	case []any:
		items := make([]string, len(v))
		for i := range v {
			items[i] = text(v[i])
		}
		return "[" + strings.Join(items, ",") + "]"
	case object:
		var members []string
		for _, name := range slices.Sorted(maps.Keys(v)) {
			members = append(members, text(name)+":"+text(v[name]))
		}
		return "{" + strings.Join(members, ",") + "}"
	}
	return "null"
}

// asObject and asList return nil for a value of another type.
func asObject(v any) object { o, _ := v.(object); return o }
func asList(v any) []any    { l, _ := v.([]any); return l }

func sorted(values []any) []any {
	return slices.SortedFunc(slices.Values(values), func(a, b any) int { return strings.Compare(text(a), text(b)) })
}

func distinct(values []any) []any {
	return slices.CompactFunc(sorted(values), func(a, b any) bool { return text(a) == text(b) })
}

func normalEach(conditions any) []any {
	var out []any
	for _, c := range asList(conditions) {
		out = append(out, normal(asObject(c)))
	}
	return out
}

func normal(c object) object {
	for _, word := range []string{"all", "any", "none"} {
		if c[word] == nil {
			continue
		}
		switch members := distinct(normalEach(c[word])); {
		case len(members) != 1:
			return object{word: members}
		case word == "none":
			return opposite(asObject(members[0]))
		default:
			return asObject(members[0])
		}
	}
	switch {
	case c["not"] != nil:
		return opposite(normal(asObject(c["not"])))
	case c["at_least"] != nil:
		inner := asObject(c["at_least"])
		return object{"at_least": object{"n": inner["n"], "of": sorted(normalEach(inner["of"]))}}
	case c["held"] != nil:
		return object{"held": normal(asObject(c["held"])), "for": c["for"]}
	case c["time"] != nil:
		return object{"time": normalTime(asObject(c["time"]))}
	case c["bucket"] != nil:
		percent, _ := asObject(c["bucket"])["percent"].(float64)
		return object{"bucket": object{"percent": math.Round(percent*100) / 100, "salt": asObject(c["bucket"])["salt"]}}
	case c["sequence"] != nil:
		return normalSequence(c)
	}
	return normalMatch(normalOperators(c, nil), nil)
}

func opposite(c object) object {
	if c["not"] != nil {
		return asObject(c["not"])
	}
	return object{"not": c}
}

func normalSequence(c object) object {
	numbers := map[string]int{}
	var steps []any
	for i, s := range asList(c["sequence"]) {
		if name, ok := asObject(s)["as"].(string); ok {
			numbers[name] = i
		}
		step := normalMatch(asObject(s), numbers)
		delete(step, "as")
		steps = append(steps, step)
	}
	out := maps.Clone(c)
	out["sequence"] = steps
	return out
}

// normalMatch normalizes the keys that select events.
func normalMatch(m object, steps map[string]int) object {
	out := maps.Clone(m)
	for key, v := range m {
		switch {
		case (key == "event" || key == "page" || key == "screen") && asList(v) != nil:
			out[key] = sorted(asList(v))
		case key == "of" || key == "since" || key == "absent":
			out[key] = normalMatch(asObject(v), steps)
		case key == "count":
			out[key] = normalOperators(asObject(v), nil)
		case key == "where" && asObject(v) != nil:
			where := object{}
			for path, operators := range asObject(v) {
				where[path] = normalOperators(asObject(operators), steps)
			}
			out[key] = where
		}
	}
	return out
}

// normalOperators normalizes the operators among c's keys and copies the other keys.
func normalOperators(c object, steps map[string]int) object {
	single := map[string]string{"in": "eq", "not_in": "neq", "includes_any": "includes", "includes_all": "includes"}
	out := object{}
	for op, operand := range c {
		date, isText := operand.(string)
		ref, isRef := asObject(operand)["ref"].(string)
		switch {
		case isRef:
			step, path, _ := strings.Cut(ref, ".")
			operand = object{"ref": fmt.Sprintf("#%d.%s", steps[step], path)}
		case single[op] != "":
			values := distinct(asList(operand))
			operand = values
			if len(values) == 1 {
				op, operand = single[op], values[0]
			}
		case isText && (op == "before" || op == "after"):
			operand = normalInstant(date)
		}
		if other, twice := out[op]; twice && text(other) != text(operand) {
			operand = sorted([]any{other, operand})
		}
		out[op] = operand
	}
	return out
}

func normalInstant(date string) string {
	at, err := time.Parse(time.RFC3339Nano, strings.ToUpper(date))
	if err != nil {
		return date
	}
	return at.UTC().Format(time.RFC3339Nano)
}

func normalTime(t object) object {
	out := object{}
	if t["hour"] != nil {
		out["hour"] = normalOperators(asObject(t["hour"]), nil)
	}
	days := slices.DeleteFunc([]any{"mon", "tue", "wed", "thu", "fri", "sat", "sun"},
		func(day any) bool { return !slices.Contains(asList(t["weekday"]), day) })
	if len(days) > 0 && (len(days) < 7 || t["hour"] == nil) {
		out["weekday"] = days
	}
	if t["tz"] != nil && t["tz"] != "UTC" {
		out["tz"] = t["tz"]
	}
	return out
}
