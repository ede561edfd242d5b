package audience

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	"go.yaml.in/yaml/v4"
)

// keyOrder lists keys in their conventional order. Other keys follow by name.
func keyOrder() []string {
	return []string{
		"audience", "attribute", "entity", "cap", "consent", "model", "name", "description", "withdrawn", "granted", "resubscribe", "audiences", "scope", "id", "events", "owned", "created_by", "groups", "status", "everyone", "public", "follow", "when", "value",
		"event", "page", "screen", "type", "sum", "avg", "min", "max", "distinct", "first", "last", "of", "trait", "session", "context",
		"sequence", "as", "absent", "where", "some", "count", "within", "since", "lasts", "held", "for",
		"schedule", "enter_during", "hold_for", "linger", "cooldown", "max_entries", "on_session_end", "carry", "holdout", "goal", "backfill", "tests",
		"start", "end", "traits", "held_out", "timeline", "at", "expect",
	}
}

// YAML returns the definition as readable YAML, which [Parse] reads back as the same definition. The original
// comments and layout are lost.
func (d *Definition) YAML() (string, error) {
	doc, err := yamlNode(jsontext.NewDecoder(bytes.NewReader(d.Canonical())))
	if err != nil {
		return "", err
	}
	tidy(doc, true)
	text, err := yaml.Dump(doc, yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1))
	return string(text), err
}

// yamlNode converts the next JSON value. A YAML reader would refuse some of JSON's characters, and long keys.
func yamlNode(in *jsontext.Decoder) (*yaml.Node, error) {
	token, err := in.ReadToken()
	if err != nil {
		return nil, err
	}
	n := &yaml.Node{Kind: yaml.SequenceNode}
	switch token.Kind() {
	case '[':
	case '{':
		n.Kind = yaml.MappingNode
	case '"':
		return yamlText(token.String()), nil
	default:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: token.String()}, nil
	}
	for in.PeekKind() != ']' && in.PeekKind() != '}' {
		member, err := yamlNode(in)
		if err != nil {
			return nil, err
		}
		n.Content = append(n.Content, member)
	}
	_, err = in.ReadToken()
	return n, err
}

// yamlText quotes the text that the library would write in a form that [Parse] misreads or warns about.
func yamlText(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
	_, err := strconv.ParseFloat(text, 64)
	if errors.Is(err, strconv.ErrRange) || text == "<<" || strings.ContainsAny(text, "\t\u2028\u2029") || misreading(Place{}, text) != nil {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

// tidy sorts the keys, and puts short collections on one line.
func tidy(n *yaml.Node, top bool) {
	for _, c := range n.Content {
		tidy(c, false)
	}
	if n.Kind == yaml.MappingNode {
		order := keyOrder()
		rank := func(key string) int {
			if at := slices.Index(order, key); at >= 0 {
				return at
			}
			return len(order)
		}
		pairs := slices.Collect(slices.Chunk(n.Content, 2))
		slices.SortStableFunc(pairs, func(a, b []*yaml.Node) int { return rank(a[0].Value) - rank(b[0].Value) })
		n.Content = slices.Concat(pairs...)
		for _, pair := range pairs {
			abbreviate(pair[0].Value, pair[1])
		}
	}
	short := len(n.Content) <= shortMax && !slices.ContainsFunc(n.Content, func(c *yaml.Node) bool { return c.Kind != yaml.ScalarNode })
	singlePair := n.Kind == yaml.MappingNode && len(n.Content) == 2
	if short && !top && (n.Kind == yaml.SequenceNode || singlePair) {
		n.Style = yaml.FlowStyle
	}
}

// shortMax is the largest number of scalars on one line.
const shortMax = 8

// abbreviate shortens a value: it unwraps a list of one name, and gives a duration its natural units.
func abbreviate(key string, value *yaml.Node) {
	switch key {
	case "event", "page", "screen":
		if value.Kind == yaml.SequenceNode && len(value.Content) == 1 {
			*value = *value.Content[0]
		}
	case "since", "of", "absent":
		if value.Kind == yaml.MappingNode && len(value.Content) == 2 && value.Content[0].Value == "event" && value.Content[1].Kind == yaml.ScalarNode {
			*value = *value.Content[1]
		}
	case "at", "within", "for", "lasts", "hold_for", "linger", "cooldown", "replay", "within_last", "within_next", "more_than_ago":
		ms, err := strconv.ParseInt(strings.TrimSuffix(value.Value, "ms"), 10, 64)
		if err == nil && strings.HasSuffix(value.Value, "ms") {
			value.Value = Millis(ms).String()
		}
	}
}
