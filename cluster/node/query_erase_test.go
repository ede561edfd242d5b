package node

import (
	"slices"
	"testing"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestErasureRemembersWhatAFailedAttemptFound(t *testing.T) {
	t.Parallel()
	r := &erasureRequest{Erase: []membership.UserKey{"ann", "nobody"}}
	job := &erasureJob{done: make(map[membership.UserKey]erasedKey)}
	job.note("ann", erasedKey{found: true}, actors.ErrUnavailable)
	job.note("nobody", erasedKey{}, actors.ErrUnavailable)
	if got := job.pending(r); !slices.Equal(got, r.Erase) {
		t.Fatalf("pending after a failure: got %v, want %v", got, r.Erase)
	}
	job.note("ann", erasedKey{}, nil)
	job.note("nobody", erasedKey{}, nil)
	var out ErasureProgress
	job.report(r, &out)
	if want := []membership.UserKey{"nobody"}; len(job.pending(r)) > 0 || !slices.Equal(out.Unknown, want) {
		t.Errorf("got %v pending and %v unknown, want none and %v", job.pending(r), out.Unknown, want)
	}
}
