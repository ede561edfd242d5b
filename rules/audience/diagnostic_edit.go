package audience

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// Edit is the change of a definition that a [Diagnostic] suggests. The edits that one check suggests for a definition
// can be applied in any order.
type Edit struct {
	Definition membership.AudienceKey
	// Text tells the author of a file what to write. The diagnostic's message ends with it.
	Text string
	// Label describes the change without the language's words, as for a button.
	Label   string
	Changes []EditChange
}

// EditChange sets one member of [Definition.Canonical].
type EditChange struct {
	// Path has the names and list indexes that lead to the member. Missing objects are added.
	Path []string
	// Value is a plain value. Nil removes the member.
	Value any
}

// Apply returns the edited definition, and leaves d as it is. The result's places are those of its canonical form.
func (e *Edit) Apply(d *Definition) (*Definition, error) {
	if d.Audience != e.Definition {
		return nil, fmt.Errorf("an edit of %s does not apply to %s", e.Definition, d.Audience)
	}
	var document any
	in := json.NewDecoder(bytes.NewReader(d.Canonical()))
	in.UseNumber()
	if err := in.Decode(&document); err != nil {
		return nil, err
	}
	for _, c := range e.Changes {
		if !setMember(document, c.Path, c.Value) {
			return nil, fmt.Errorf("%s has no %s to edit", d.Audience, strings.Join(c.Path, "/"))
		}
	}
	text, err := json.Marshal(document)
	if err != nil {
		return nil, err
	}
	edited, err := Parse(d.Place.File, text)
	if err != nil {
		return nil, err
	}
	return edited[0], nil
}

// setMember makes an [EditChange] in decoded JSON, and reports whether its path exists.
func setMember(in any, path []string, value any) bool {
	if len(path) == 0 {
		return false
	}
	name, rest := path[0], path[1:]
	if list, ok := in.([]any); ok {
		i, err := strconv.Atoi(name)
		return err == nil && i >= 0 && i < len(list) && setMember(list[i], rest, value)
	}
	object, ok := in.(map[string]any)
	switch {
	case !ok:
		return false
	case len(rest) > 0:
		if object[name] == nil {
			object[name] = map[string]any{}
		}
		return setMember(object[name], rest, value)
	case value == nil:
		delete(object, name)
	default:
		object[name] = value
	}
	return true
}
