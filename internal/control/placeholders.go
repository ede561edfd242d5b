package control

import (
	"context"
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/membership"
)

// PlaceholderEdit changes the list of placeholder ids. Its fields apply in their order.
type PlaceholderEdit struct {
	Reset  bool     `json:"reset,omitempty" doc:"Start from the default list."`
	Remove []string `json:"remove,omitempty"`
	Add    []string `json:"add,omitempty"`
}

// EditPlaceholders stores a revision with the edited list, unless it stays the same. The
// audit record has only the length of the list, whose entries may be user ids.
func (s *Service) EditPlaceholders(ctx context.Context, actor Actor, edit *PlaceholderEdit) (change bus.Change, err error) {
	definitions := s.conn.Definitions()
	before, err := definitions.Placeholders(ctx)
	if err != nil {
		return change, err
	}
	after, err := edit.apply(before)
	if err != nil {
		return change, err
	}
	entry := &Entry{Action: "placeholders.edit", Detail: fmt.Sprintf("%d ids, before %d", len(after.IDs()), len(before.IDs()))}
	if slices.Equal(before.IDs(), after.IDs()) { // this still repairs the gateways' copy
		return definitions.EditPlaceholders(ctx, func(list membership.Placeholders) (membership.Placeholders, error) { return list, nil })
	}
	return s.revise(ctx, actor, entry, func(ctx context.Context) (bus.Change, error) { return definitions.EditPlaceholders(ctx, edit.apply) })
}

func (e *PlaceholderEdit) apply(list membership.Placeholders) (membership.Placeholders, error) {
	if e.Reset {
		list = membership.Placeholders{}
	}
	removed, err := membership.NewPlaceholders(e.Remove...)
	if err != nil {
		return list, &FieldError{"remove", ": " + err.Error()}
	}
	ids := list.IDs()
	for _, id := range removed.IDs() {
		at := slices.Index(ids, id)
		if at < 0 {
			return list, &FieldError{"remove", fmt.Sprintf(": %q is not in the list; `usher placeholders` prints it", id)}
		}
		ids = slices.Delete(ids, at, at+1)
	}
	if list, err = membership.NewPlaceholders(append(ids, e.Add...)...); err != nil {
		return list, &FieldError{"add", ": " + err.Error()}
	}
	return list, nil
}
