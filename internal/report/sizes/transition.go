package sizes

import (
	"bytes"

	"github.com/usher-audiences/usher/rules/membership"
)

// kindAndCause returns a stored transition's type and, of an exit, its cause. It runs for every transition,
// so it avoids decoding a node's JSON, which starts with the type and has only scalars before the cause.
func kindAndCause(data []byte) (membership.TransitionKind, membership.Cause, error) {
	if bytes.HasPrefix(data, []byte(`{"type":"entered",`)) {
		return membership.Entered, "", nil
	}
	if bytes.HasPrefix(data, []byte(`{"type":"exited",`)) {
		_, rest, _ := bytes.Cut(data, []byte(`,"cause":"`))
		if cause, _, ok := bytes.Cut(rest, []byte(`"`)); ok {
			return membership.Exited, membership.Cause(cause), nil
		}
	}
	standing, err := membership.ParseStanding(data)
	return standing.Kind, standing.Cause, err
}
