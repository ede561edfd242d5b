package session_test

import (
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

const orderValues = `
- {attribute: orders, value: {event: Order, within: 30d}}
- {attribute: spent, value: {sum: total, of: Order, within: lifetime}}
- {attribute: last, value: {last: total, of: Order, within: 30d}}
- {audience: a, when: {event: Viewed}, goal: {event: Order, within: 30d, sum: total}}
`

// order returns the JSON fields of an order whose total is also its id.
func order(ids string, total int) string {
	return fmt.Sprintf(`%s,"event":"Order","dedupId":"o%d","properties":{"total":%[2]d}`, ids, total)
}

func (r *valuesRun) expectOrders(when string, orders, spent, last float64) {
	r.tb.Helper()
	got, revenue := r.profile(false).Values, r.s.Enrollments()["a"].Revenue
	if got["orders"] != orders || got["spent"] != spent || got["last"] != last || revenue != spent {
		r.tb.Errorf("%s: got %v and a revenue of %v, want %v orders for %v", when, got, revenue, orders, spent)
	}
}

func TestReloadsCountOnce(t *testing.T) {
	t.Parallel()
	r := newValuesRun(t, orderValues, session.Config{})
	r.send(`"event":"Viewed"`)
	r.exchange(order(`"userId":"u"`, 10))
	r.exchange(order(`"userId":"u"`, 5))
	for i := range 2000 {
		r.send(`"event":"Other","messageId":"%d"`, i)
	}
	r.at += 5 * 24 * 60 * 60 * 1000
	r.restart()
	r.exchange(order(`"userId":"u"`, 10))
	r.expectOrders("days later", 2, 15, 5)
}

func TestReloadsCountOnceAcrossALogin(t *testing.T) {
	t.Parallel()
	const login = stranger + `"type":"identify","userId":"u","anonymousId":"a"`
	// g and u: the order from the guest or the user. l: the login. m: its merge arrives.
	for _, steps := range []string{"glmu", "glum", "gulm", "uglm", "glmglm", "glgmu"} {
		user := newValuesRun(t, orderValues, session.Config{})
		user.send(`"event":"Viewed"`)
		guest := user.anonymous()
		var link []rules.EncodedTransfer
		for _, step := range steps {
			user.at = max(user.at, guest.at)
			guest.at = user.at
			switch step {
			case 'g':
				guest.exchange(order(`"anonymousId":"a"`, 10))
			case 'u':
				user.exchange(order(`"userId":"u"`, 10))
			case 'l':
				link = user.exchange(login)
			case 'm':
				user.deliver(guest.deliver(link))
			}
			user.restart()
			guest.restart()
		}
		user.expectOrders(steps, 1, 10, 10)
	}
}

// TestBackfillsSkipReloads edits a window when the log has only the reload of an order.
func TestBackfillsSkipReloads(t *testing.T) {
	t.Parallel()
	r := newValuesRun(t, `{attribute: orders, value: {event: Order, within: 30d}}`, session.Config{})
	edited := compileYAML(t, 2, `{attribute: orders, value: {event: Order, within: 60d}}`)
	replay := session.NewReplay(rules.NewReplay(r.s.Rules(), edited), rules.Reach{}, session.Config{})
	r.exchange(order(`"userId":"u"`, 10))
	for _, total := range []int{10, 20} {
		r.exchange(order(`"userId":"u"`, total))
		e, err := edited.DecodeEvent([]byte("{"+order(`"userId":"u"`, total)+"}"), membership.JSON)
		if err != nil {
			t.Fatal(err)
		}
		replay.Step("u", rules.Input{Kind: rules.EventInput, At: r.at, Seq: r.seq, Event: e})
	}
	backfill := replay.End(r.at+1, r.seq+1).Of("u")
	r.step(rules.Input{Kind: rules.RulesInput, Rules: edited, Backfill: backfill})
	if got := r.profile(false).Values["orders"]; backfill == nil || got != 2.0 {
		t.Errorf("got %v orders from the backfill %v, want 2", got, backfill)
	}
}
