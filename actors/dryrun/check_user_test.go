package dryrun_test

import (
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/rules/audience"
)

func TestLinesWithoutAnIDKeepAGuestAnonymous(t *testing.T) {
	t.Parallel()
	const source = `
- audience: guests
  when: {all: [{user: anonymous}, {event: Added, count: 2}]}
  tests:
    - name: a guest
      traits: {plan: free}
      timeline: &guest [{at: 0s, event: Added, anonymousId: a}, {at: 1s, event: Added}]
      expect: [{at: 1s, entered: true}]
    - name: the default user is known
      timeline: [{at: 0s, event: Added}, {at: 1s, event: Added}]
      expect: []
- audience: referring
  when: {audience: guests}
  tests:
    - {name: through a reference, timeline: *guest, expect: [{at: 1s, entered: true}]}
- audience: other
  when: {event: Added, count: 2}
  tests:
    - {name: without the condition, timeline: *guest, expect: [{at: 1s, entered: true}]}
`
	checkAll(t, []byte(source), func(test *audience.Test, o *dryrun.Outcome, err error) {
		if err != nil {
			t.Fatalf("%s: %v", test.Name, err)
		}
		if !o.Passed() {
			t.Errorf("%s: got missing %+v and surplus %+v, want neither", test.Name, o.Missing, o.Surplus)
		}
		want := test.Name == "the default user is known" || test.Name == "without the condition"
		if got := o.Session.Identified(); got != want {
			t.Errorf("%s: got identified %t, want %t", test.Name, got, want)
		}
	})
}
