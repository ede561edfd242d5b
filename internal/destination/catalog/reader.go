package catalog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/audience"
)

// These bound the expansion of aliases.
const (
	valuesMax = 100_000
	depthMax  = 32
	errorsMax = 100
)

// reader reads YAML nodes and collects their errors. It quotes no source line, because a line may hold a
// secret.
type reader struct {
	file   string
	diags  audience.Diagnostics
	values int
}

// pair is an entry of a mapping.
type pair struct{ key, value *yaml.Node }

func (r *reader) place(n *yaml.Node) audience.Place {
	return audience.Place{File: r.file, Line: n.Line, Column: n.Column}
}

func (r *reader) add(d audience.Diagnostic) {
	if len(r.diags) < errorsMax {
		r.diags = append(r.diags, d)
	}
}

func (r *reader) reportf(n *yaml.Node, format string, args ...any) {
	r.add(audience.Diagnostic{Place: r.place(n), Message: fmt.Sprintf(format, args...)})
}

// root returns the only document of src, or nil if it has none or is invalid.
func (r *reader) root(src []byte) *yaml.Node {
	if json.Valid(src) {
		src = escapeForYAML(src)
	}
	decoder := yaml.NewDecoder(bytes.NewReader(src))
	var root *yaml.Node
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return root
		} else if err != nil {
			r.add(audience.Diagnostic{
				Place: audience.Place{File: r.file}, Message: err.Error(),
				Remedy: `within {...} or [...], put a reference in quotes: "${NAME}"`,
			})
			return nil
		}
		switch {
		case len(document.Content) == 0 || isNull(document.Content[0]):
		case root != nil:
			r.reportf(document.Content[0], "expected one document, but a second starts here")
			return nil
		default:
			root = document.Content[0]
		}
	}
}

// escapeForYAML escapes the characters that JSON allows in a string and YAML
// refuses or takes for a line break.
func escapeForYAML(src []byte) []byte {
	var out []byte
	for _, c := range string(src) {
		isControl := c >= 0x7f && c < 0xa0
		if isControl || c == 0x2028 || c == 0x2029 || c == 0xfeff || c == 0xfffe || c == 0xffff {
			out = fmt.Appendf(out, `\u%04x`, c)
		} else {
			out = append(out, string(c)...)
		}
	}
	return out
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// enter counts a value against the bounds.
func (r *reader) enter(n *yaml.Node, depth int) bool {
	r.values++
	tooMany := r.values == valuesMax
	tooDeep := depth > depthMax && r.values < valuesMax
	if tooMany || tooDeep {
		r.values = valuesMax
		r.reportf(n, "too large: the limits are %d values and %d levels", valuesMax, depthMax)
	}
	return r.values < valuesMax
}

// mapping returns the entries of n, with those that it merges by "<<".
func (r *reader) mapping(n *yaml.Node, what string, depth int) []pair {
	if !r.enter(n, depth) {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		r.reportf(n, "%s must be a mapping", what)
		return nil
	}
	var pairs, merged []pair
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content) && r.enter(n, depth); i += 2 {
		key, value := resolve(n.Content[i]), resolve(n.Content[i+1])
		switch first, twice := lines[key.Value]; {
		case key.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			for _, item := range value.Content {
				merged = append(merged, r.mapping(resolve(item), "<<", depth+1)...)
			}
		case key.ShortTag() == "!!merge":
			merged = append(merged, r.mapping(value, "<<", depth+1)...)
		case key.Kind != yaml.ScalarNode:
			r.reportf(key, "a key in %s must be text", what)
		case twice:
			r.reportf(key, "duplicate key %q: the first is on line %d", audience.ClipWord(key.Value), first)
		default:
			pairs, lines[key.Value] = append(pairs, pair{key, value}), key.Line
		}
	}
	for _, p := range merged {
		if _, overridden := lines[p.key.Value]; !overridden {
			pairs, lines[p.key.Value] = append(pairs, p), p.key.Line
		}
	}
	return pairs
}

func (r *reader) text(n *yaml.Node, what string) string {
	if n.Kind != yaml.ScalarNode || isNull(n) {
		r.reportf(n, "%s must be text", what)
		return ""
	}
	return n.Value
}

func (r *reader) word(n *yaml.Node, what string, known ...string) string {
	word := r.text(n, what)
	if n.Kind == yaml.ScalarNode && !slices.Contains(known, word) {
		r.unknown(n, what, known)
	}
	return word
}

func (r *reader) unknown(n *yaml.Node, what string, known []string) {
	r.add(audience.Diagnostic{
		Place: r.place(n), Message: fmt.Sprintf("unknown %s %q", what, audience.ClipWord(n.Value)),
		Nearest: audience.NearestWord(n.Value, known), Remedy: "valid here: " + strings.Join(known, ", "),
	})
}

func (r *reader) whole(n *yaml.Node, what string, low, high int) int {
	var f float64
	if n.Decode(&f) != nil || f != math.Trunc(f) || f < float64(low) || f > float64(high) {
		r.reportf(n, "%s must be a whole number from %d to %d", what, low, high)
		return 0
	}
	return int(f)
}

// object reads a mapping of JSON values and formulas.
func (r *reader) object(pairs []pair, what string, depth int) map[string]any {
	out := make(map[string]any, len(pairs))
	for _, p := range pairs {
		out[p.key.Value] = r.value(p.value, what+"."+audience.ClipWord(p.key.Value), depth+1)
	}
	return out
}

func (r *reader) value(n *yaml.Node, what string, depth int) any {
	if !r.enter(n, depth) {
		return nil
	}
	switch n.Kind {
	case yaml.MappingNode:
		pairs := r.mapping(n, what, depth)
		i := slices.IndexFunc(pairs, func(p pair) bool { return p.key.Value == "formula" })
		if i < 0 {
			return r.object(pairs, what, depth)
		}
		if len(pairs) > 1 {
			r.reportf(pairs[i].key, "%s: formula must be the only key of its mapping", what)
		}
		return preset.Formula(r.text(pairs[i].value, what+".formula"))
	case yaml.SequenceNode:
		out := make([]any, len(n.Content))
		for i, item := range n.Content {
			out[i] = r.value(resolve(item), what+"."+strconv.Itoa(i), depth+1)
		}
		return out
	default:
		if !strings.HasPrefix(what, "headers.") && len(outbound.References(n.Value)) > 0 {
			r.reportf(n, "%s: a secret can be used only in url, secret, credentials and headers; for a value of the transition write {formula: ...}", what)
		}
		return r.scalar(n, what)
	}
}

func (r *reader) scalar(n *yaml.Node, what string) any {
	switch n.ShortTag() {
	case "!!null":
		return nil
	case "!!bool":
		return strings.EqualFold(n.Value, "true")
	case "!!int", "!!float":
		if !json.Valid([]byte(n.Value)) { // such as 0123 or +4930123, which may be meant as text
			r.reportf(n, "%s: write a plain decimal number, or put text in quotes", what)
		}
		return json.Number(n.Value)
	default:
		return n.Value
	}
}

// find returns the node at a path below n, or the nearest one above it.
func find(n *yaml.Node, path []string) *yaml.Node {
	for _, name := range path {
		i, err := strconv.Atoi(name)
		if n.Kind == yaml.SequenceNode && err == nil && i < len(n.Content) {
			n = resolve(n.Content[i])
			continue
		}
		pairs := new(reader).mapping(n, "", 0)
		i = slices.IndexFunc(pairs, func(p pair) bool { return p.key.Value == name })
		if i < 0 {
			break
		}
		n = pairs[i].value
	}
	return n
}
