// Package listdef recognizes the definitions of uploaded lists, and keeps other changes from replacing their members.
//
// An upload sets a trait of the listed users to a random tag, and the list's condition names that tag. A file
// cannot know the latest tag. It has a copy with an earlier one, or a reference with "uploaded" in its place.
package listdef

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// uploadTag matches the random tag that an upload gives to the users of a list.
var uploadTag = regexp.MustCompile(`^u[a-z2-7]{12}$`)

// Trait returns the trait that holds the tag of a list's members.
func Trait(key membership.AudienceKey) string { return "list_" + string(key) }

// IsTag reports whether a user's trait was set by an upload.
func IsTag(trait string, value any) bool {
	text, _ := value.(string)
	return strings.HasPrefix(trait, Trait("")) && uploadTag.MatchString(text)
}

// tags returns the tags that a list's condition accepts, or nil for any other definition.
func tags(d *audience.Definition) []any {
	if d == nil {
		return nil
	}
	c, ok := d.When.(*audience.Trait)
	if !ok || c.Path != Trait(d.Audience) || len(c.Operators) != 1 {
		return nil
	}
	if op := c.Operators[0].Op; op != audience.OpIn && op != audience.OpEq {
		return nil
	}
	return c.Operators[0].Values()
}

func isUploaded(d *audience.Definition) bool {
	return slices.ContainsFunc(tags(d), func(tag any) bool { return IsTag(Trait(d.Audience), tag) })
}

// IsReference reports whether a definition stands for the stored list with its key.
func IsReference(d *audience.Definition) bool { return slices.Equal(tags(d), []any{"uploaded"}) }

// Resolve returns the definitions to apply in place of drafts. A reference becomes the stored list, and a copy
// takes the stored condition. With prune, the lists that the drafts omit are added. The error is an
// [audience.Diagnostics].
func Resolve(stored map[membership.AudienceKey]*audience.Definition, drafts []*audience.Definition, prune bool) ([]*audience.Definition, error) {
	resolved := slices.Clone(drafts)
	omitted := maps.Clone(stored)
	for i, draft := range drafts {
		var err error
		if resolved[i], err = resolve(stored[draft.Audience], draft); err != nil {
			return nil, err
		}
		delete(omitted, draft.Audience)
	}
	for _, key := range slices.Sorted(maps.Keys(omitted)) {
		if prune && isUploaded(stored[key]) {
			resolved = append(resolved, stored[key])
		}
	}
	return resolved, nil
}

func resolve(stored, draft *audience.Definition) (*audience.Definition, error) {
	refuse := func(problem, remedy string) error {
		return audience.Diagnostics{{Place: draft.Place, Message: fmt.Sprintf("audience %s %s", draft.Audience, problem), Remedy: remedy}}
	}
	if !isUploaded(stored) {
		if IsReference(draft) && !IsReference(stored) { // an empty list would suppress nobody
			return nil, refuse("refers to a list that has not been uploaded", "upload it first, in the console or with `usher upload`")
		}
		return draft, nil
	}
	if tags(draft) == nil || draft.Scope != stored.Scope {
		return nil, refuse("is an uploaded list, so its condition and scope cannot be edited", "choose another key, or delete the list with `usher delete`")
	}
	list := *draft
	if IsReference(draft) {
		bare := audience.Definition{Audience: draft.Audience, Scope: draft.Scope, When: draft.When}
		if draft.Digest() != bare.Digest() {
			return nil, refuse("refers to a list, so it takes only scope and when", "to edit other fields, start from the output of `usher get`")
		}
		list = *stored
	}
	list.When, list.Place = stored.When, draft.Place
	return &list, nil
}
