package control

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// uploadTag matches the random tag that an upload gives to the users of a list.
var uploadTag = regexp.MustCompile(`^u[a-z2-7]{12}$`)

// ListTrait returns the trait that holds the tag of an uploaded list's members.
func ListTrait(key membership.AudienceKey) string { return "list_" + string(key) }

// IsListTag reports whether a user's trait was set by the upload of a list.
func IsListTag(trait string, value any) bool {
	text, _ := value.(string)
	return strings.HasPrefix(trait, ListTrait("")) && uploadTag.MatchString(text)
}

// listTags returns the tags that a list's condition accepts, or nil for any other definition.
func listTags(d *audience.Definition) []any {
	c, ok := d.When.(*audience.Trait)
	if !ok || c.Path != ListTrait(d.Audience) || len(c.Operators) != 1 || c.Operators[0].Op != audience.OpIn && c.Operators[0].Op != audience.OpEq {
		return nil
	}
	return c.Operators[0].Values()
}

func isUploaded(d *audience.Definition) bool {
	return slices.ContainsFunc(listTags(d), func(tag any) bool {
		text, _ := tag.(string)
		return uploadTag.MatchString(text)
	})
}

// SpareLists changes a request so that it keeps the members of uploaded lists. A file cannot
// know the latest upload, so its copy of a list takes the stored condition, and pruning omits
// lists. Another audience cannot replace one. Applying the request fails with [CodeConflict] if a revision is stored meanwhile.
func (s *Service) SpareLists(ctx context.Context, r *Request) error {
	manifest, stored, err := s.conn.Definitions().Current(ctx)
	if err != nil {
		return err
	}
	documents := *r.Documents
	documents.Definitions = slices.Clone(documents.Definitions)
	for _, list := range stored {
		if !isUploaded(list) {
			continue
		}
		switch i := slices.IndexFunc(documents.Definitions, func(d *audience.Definition) bool { return d.Audience == list.Audience }); {
		case i < 0 && r.Prune:
			documents.Definitions = append(documents.Definitions, list)
		case i < 0:
		case listTags(documents.Definitions[i]) == nil:
			return Refusef(CodeInUse, "audience %s is an uploaded list: choose another key, or delete it with `usher delete %[1]s`", list.Audience)
		default:
			current := *documents.Definitions[i]
			current.When = list.When
			documents.Definitions[i] = &current
		}
	}
	r.Documents, r.Revision = &documents, &manifest.Revision
	return nil
}
