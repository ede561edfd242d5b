//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/broker/intake"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/testutil"
)

// A user enters "soon" before the upgrade, and "later" during or after it.
const gapDefinitions = `{channel: email, url: RECEIVER, address: {trait: email}, consent: none}
---
{audience: soon, when: {event: soon, since: paid, within: 1d}, hold_for: 1s}
---
{audience: later, when: {event: later, since: paid, within: 1d}, hold_for: 10s}
---
{destination: soon, audience: soon, channel: email}
---
{destination: later, audience: later, channel: email}
`

// TestWaitsAndHeldEntriesAreSentOnce upgrades while a stopped forwarder holds entries, and other waits have yet to end.
func TestWaitsAndHeldEntriesAreSentOnce(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release21, func(t *testing.T, r *release) {
		const forwarder = "ORDERS/usher-forward"
		mail, data := newInbox(t), t.TempDir()
		old := mail.serve(t, r.binary, data)
		mail.apply(t, old, gapDefinitions)
		c := connect(t, old)
		for _, user := range []string{"held", "held-buyer", "waiting", "waiting-buyer"} {
			old.run(t, "publish", user, "--traits", `{"email": "`+user+`@x"}`)
		}
		testutil.Must(t, c.Conn().Publish(intake.SubjectForwarding, []byte(forwarder)))
		awaitSilentForwarder(t, old)
		enter(t, old, "soon", "held", "held-buyer")
		wantStatus(t, old, "[{name: soon, state: running, delivered: 0, pending: 2}]")
		enter(t, old, "later", "waiting", "waiting-buyer")
		old.stop(t)
		mail.take(t)

		n := mail.serve(t, current, data)
		enter(t, n, "paid", "held-buyer", "waiting-buyer")
		wantStatus(t, n, "[{name: soon, delivered: 0, hold: {forwarder: "+forwarder+"}}]")
		mail.take(t)
		n.run(t, "destinations", "retire-forwarder", forwarder)
		wantStatus(t, n, "[{name: soon, delivered: 1, pending: 0, skipped: {left: 1}}, {name: later, delivered: 1, pending: 0}]")
		n.stop(t)

		n = mail.serve(t, current, data)
		defer n.stop(t)
		n.run(t, "publish", "next", "--traits", `{"email": "next@x"}`)
		enter(t, n, "soon", "next")
		wantStatus(t, n, "[{name: soon, delivered: 2, pending: 0}, {name: later, delivered: 1, pending: 0}]")
		mail.take(t, "later waiting waiting@x", "soon held held@x", "soon next next@x")
	})
}

// awaitSilentForwarder waits until a node has reported the same open gap for longer than a stale record can explain.
func awaitSilentForwarder(t *testing.T, n *node) {
	t.Helper()
	nc := connect(t, n).Conn()
	testutil.Eventually(t, func() error {
		m, err := nc.Request(destination.SubjectCaughtUp, []byte(`{"key": "held"}`), testutil.Timeout)
		if err != nil {
			return err
		}
		var response destination.CaughtUp
		testutil.Must(t, json.Unmarshal(m.Data, &response))
		gaps := response.Gaps
		if gaps == nil || gaps.OpenSince.IsZero() || gaps.Now.Sub(gaps.OpenSince) < 3*time.Second {
			return fmt.Errorf("got the gaps %+v, want an open one", gaps)
		}
		return nil
	})
}
