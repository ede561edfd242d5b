package bus_test

import (
	"errors"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestDeleteNamesDependents(t *testing.T) {
	t.Parallel()
	d := newSite(t, 1).conn.Definitions()
	defs, err := rules.Parse("a.yaml", []byte(`
- {attribute: views, value: {event: Viewed}}
- {attribute: score, value: {formula: views * views}}
- {audience: keen, when: {attribute: score, gte: 3}, carry: {score: {attribute: score}}}
- {audience: mail, when: {audience: keen}, carry: {score: {attribute: score}}}
`))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Apply(t.Context(), defs, bus.ApplyOptions{}); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[membership.AudienceKey]string{
		"attribute:views": "cannot delete attribute:views: it is used by attribute:score",
		"attribute:score": "cannot delete attribute:score: it is used by keen, mail",
		"keen":            "cannot delete keen: it is used by mail",
	} {
		_, err := d.Delete(t.Context(), key)
		if got, _ := errors.AsType[audience.Diagnostics](err); len(got) != 1 || got[0].Message != want {
			t.Errorf("%s: got %v, want %q", key, err, want)
		}
	}
	change, err := d.Delete(t.Context(), "attribute:views", "attribute:score", "keen", "mail")
	if err != nil || len(change.Removed) != 4 {
		t.Errorf("deleting all removed %v, %v", change.Removed, err)
	}
}
