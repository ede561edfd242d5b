package control

import (
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

// TestResourceJoinsAPendingChange has no node, so no revision is ever applied.
func TestResourceJoinsAPendingChange(t *testing.T) {
	t.Parallel()
	f := install(t)
	stored := func(name string, documents ...string) *Resource {
		_, err := f.Apply(t.Context(), ann(), f.request(append(documents, hook(name, "u"))...))
		testutil.Must(t, err)
		r, err := f.Resource(t.Context(), "hook", name)
		testutil.Must(t, err)
		return r
	}
	together := stored("together", carts, "audience: buyers\nwhen: {audience: carts}\n")
	first, err := f.conn.Definitions().Manifest(t.Context())
	testutil.Must(t, err)
	if together.Created.After(first.StoredAt()) || !together.Start.IsZero() {
		t.Errorf("got %+v, want it created before its revision, at %v", together, first.StoredAt())
	}
	if later := stored("later"); !later.Start.Equal(first.StoredAt()) {
		t.Errorf("got the start %v, want %v", later.Start, first.StoredAt())
	}

	_, err = f.Apply(t.Context(), ann(), f.request("audience: other\nwhen: {event: A}\n"))
	testutil.Must(t, err)
	_, err = f.Apply(t.Context(), ann(), f.request(carts+"linger: 1m\n"))
	testutil.Must(t, err)
	pending, err := PendingAfter(t.Context(), f.conn, 2)
	if err != nil || len(pending.Affected) != 2 || !pending.Affected["carts"] || !pending.Affected["buyers"] {
		t.Errorf("got %+v, %v; want carts and its dependent", pending, err)
	}

	for _, count := range []string{"1", "2"} {
		_, err = f.Apply(t.Context(), ann(), f.request("cap: m\naudiences: [other]\nmax_entries: {per: day, count: "+count+"}\n"))
		testutil.Must(t, err)
	}
	if pending, err = PendingAfter(t.Context(), f.conn, 4); err != nil || !pending.Affected["other"] || pending.Affected["carts"] {
		t.Errorf("got %+v, %v; want the audience of the edited cap", pending, err)
	}
}
