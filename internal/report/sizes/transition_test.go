package sizes

import (
	"testing"

	"github.com/usher-audiences/usher/rules/membership"
)

func TestKindAndCause(t *testing.T) {
	t.Parallel()
	var exit membership.Published
	exit.Kind, exit.Cause, exit.Key = membership.Exited, membership.CauseEvent, `a,"cause":"other"`
	for _, data := range [][]byte{exit.AppendJSON(nil), exit.AppendJSONKeyFirst(nil)} {
		if kind, cause, err := kindAndCause(data); kind != membership.Exited || cause != membership.CauseEvent || err != nil {
			t.Errorf("%s: got %v, %q, %v", data, kind, cause, err)
		}
	}
	if _, _, err := kindAndCause([]byte("not JSON")); err == nil {
		t.Error("got no error for invalid JSON")
	}
}
