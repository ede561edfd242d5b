package bus_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules/audience"
)

// TestVersions pages through an audience's history, among changes to other audiences.
func TestVersions(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	d := s.conn.Definitions()
	apply := func(def *audience.Definition) {
		if _, err := d.Apply(t.Context(), []*audience.Definition{def}, bus.ApplyOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	apply(definition(t, "a", "X"))
	for i := range 20 { // more than are read at a time
		apply(definition(t, "b", fmt.Sprintf("Y%d", i)))
	}
	second := definition(t, "a", "Z")
	apply(second)
	if err := d.Keep(t.Context(), second, bus.Written{Text: "# why\n"}); err != nil {
		t.Fatal(err)
	}
	if err := d.Sign(t.Context(), 22, "ann"); err != nil {
		t.Fatal(err)
	}
	if _, err := d.Delete(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	apply(definition(t, "a", "X"))
	var got []string
	for before, first := uint64(0), true; first || before > 0; first = false {
		found, err := d.Versions(t.Context(), "a", before, 2)
		if err != nil || len(found.Versions) > 2 {
			t.Fatalf("before %d: %d versions, %v", before, len(found.Versions), err)
		}
		for _, v := range found.Versions {
			got = append(got, fmt.Sprintf("%d %s@%d %s%q", v.Revision, v.Change, v.Version, v.By, strings.ReplaceAll(v.YAML, "\n", " ")))
			if age := time.Since(v.At); age < 0 || age > time.Hour {
				t.Errorf("revision %d was stored at %v", v.Revision, v.At)
			}
		}
		before = found.Next
	}
	want := []string{
		`24 added@1 "audience: a when:   event: X   count: {gte: 1}   within: session "`, `23 removed@2 "# why "`,
		`22 changed@2 ann"# why "`, `1 added@1 "audience: a when:   event: X   count: {gte: 1}   within: session "`,
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if found, err := d.Versions(t.Context(), "nosuch", 0, 2); err != nil || len(found.Versions) > 0 || found.Next > 0 {
		t.Errorf("of nobody: %+v, %v", found, err)
	}
}
