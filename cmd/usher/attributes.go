package main

import (
	"strings"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// definitionKey reads an argument that names an audience or an attribute.
func definitionKey(argument string) membership.AudienceKey {
	if key, ok := control.ParseRef(argument).Key(); ok {
		return key
	}
	return membership.AudienceKey(argument)
}

func countAttributes(definitions []*audience.Definition) (attributes int) {
	for _, d := range definitions {
		if d.Attribute() != "" {
			attributes++
		}
	}
	return attributes
}

// countDefinitions says how many audiences there are, and how many attributes if any.
func countDefinitions(definitions []*audience.Definition) string {
	attributes := countAttributes(definitions)
	text := count(len(definitions)-attributes, "audience")
	if attributes > 0 {
		text += ", " + count(attributes, "attribute")
	}
	return text
}

// formatData describes a transition's carried data. The text follows the transition's reasons.
func carriedWords(t *usher.Transition) string {
	var text string
	if len(t.Data) > 0 {
		text = "; data " + oneLine(string(t.Data.AppendJSON(nil)))
	}
	if len(t.Inexact) > 0 {
		text += "; inexact: " + strings.Join(t.Inexact, ", ")
	}
	if len(t.Omitted) > 0 {
		text += "; omitted: " + strings.Join(t.Omitted, ", ")
	}
	return text
}
