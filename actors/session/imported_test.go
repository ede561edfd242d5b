package session_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules/membership"
)

func TestImportedEntries(t *testing.T) {
	t.Parallel()
	const (
		order  = `{"event":"Order","userId":"u","timestamp":%q}`
		signIn = `{"type":"identify","userId":"u","anonymousId":"a","traits":{"plan":"free"},"timestamp":%q}`
	)
	for age, want := range map[time.Duration]bool{0: false, 23 * time.Hour: false, 25 * time.Hour: true} {
		at := membership.FormatTime(start - age.Milliseconds())
		fresh := func() *people {
			return newPeople(t, compileYAML(t, 1, "audience: any\nwhen: {any: [{event: Order, within: 30d}, {trait: plan, eq: free}]}\n"))
		}
		check := func(name string, out session.Output) {
			t.Helper()
			if len(out.Transitions) != 1 || out.Transitions[0].Imported != want {
				t.Errorf("%s, %v old: got %+v", name, age, out.Transitions)
			}
		}
		check("an event", fresh().event("u", fmt.Sprintf(order, at)))

		p := fresh()
		check("a sign-in without history", p.give(p.give(p.event("u", fmt.Sprintf(signIn, at)))))

		p = fresh()
		p.event("a", fmt.Sprintf(`{"event":"Order","anonymousId":"a","timestamp":%q}`, membership.FormatTime(start-48*time.Hour.Milliseconds())))
		check("a sign-in with history", p.give(p.give(p.event("u", fmt.Sprintf(signIn, at)))))
	}
}
