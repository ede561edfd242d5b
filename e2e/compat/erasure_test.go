//go:build compat

package compat

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/testutil"
)

const erasureDefinitions = `{audience: viewer, when: {event: Viewed, within: 1d}}
---
{audience: twice, when: {event: Viewed, count: {eq: 2}, within: 1d}}
---
{destination: mirror, audience: viewer, url: RECEIVER, on_erasure: remove}
`

// TestPendingErasureCompletes stops a release whose checkpoint names an erasure of which nothing is deleted yet:
// the server refuses the mirror's removal, which comes first. This build must finish it without another request.
func TestPendingErasureCompletes(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release18, func(t *testing.T, r *release) {
		mirror, data := newInbox(t), t.TempDir()
		old := mirror.serve(t, r.binary, data)
		mirror.apply(t, old, erasureDefinitions)
		publish(t, connect(t, old), usher.Event{UserID: "erased", Event: "Viewed"}, usher.Event{UserID: "kept", Event: "Viewed"})
		wantStatus(t, old, "{name: mirror, delivered: 2, pending: 0}")
		mirror.take(t, "viewer erased session_start", "viewer kept session_start")
		old.stop(t) // so that the user has a snapshot

		old = mirror.serve(t, r.binary, data, "--drain-timeout", "1s")
		conn := connectBus(t, old.nats)
		limitTransitions(t, conn, 0)
		forget := start(t, r.binary, "forget", "erased", "--nats", old.nats)
		testutil.Eventually(t, func() error { return wantTraces(t, conn, "checkpoint", "log", "snapshot", "transitions") })
		forget.Kill(t)
		backup := old.backUp(t)
		old.interrupt(t)

		continueFrom(t, data, backup, func(t *testing.T, data string, restored bool) {
			testutil.Must(t, wantTraces(t, openCopy(t, data), "checkpoint", "log", "snapshot", "transitions"))
			n := mirror.serve(t, current, data)
			defer n.stop(t)
			if restored {
				n.run(t, "destinations", "resume", "mirror")
			}
			verifyErasure(t, n, mirror)
		})
	})
}

func verifyErasure(t *testing.T, n *node, mirror *inbox) {
	t.Helper()
	c, conn := connect(t, n), connectBus(t, n.nats)
	testutil.Eventually(t, func() error { return wantTraces(t, conn) })
	mirror.take(t, "viewer erased erased")
	awaitMembers(t, c, "viewer", "kept")
	wantFields(t, "erased user", n.run(t, "inspect", "erased", "--json"), "{traitsBlocked: true}")

	// A new event starts an empty profile, while the other user still has their first.
	publish(t, c, usher.Event{UserID: "erased", Event: "Viewed"}, usher.Event{UserID: "kept", Event: "Viewed"})
	mirror.take(t, "viewer erased session_start")
	awaitMembers(t, c, "twice", "kept")
	if got := transitionsOf(t, conn, "erased"); len(got) != 1 || got[0].transition.N != 1 {
		t.Errorf("transitions of the new profile: got %+v, want a first entry", got)
	}
}

// wantTraces returns an error unless the user "erased" is in exactly these places.
func wantTraces(t *testing.T, conn *bus.Conn, want ...string) error {
	t.Helper()
	const key = "erased"
	p := subject.Partition(key, 2)
	var got []string
	checkpoint, err := conn.Checkpoint(t.Context(), p)
	testutil.Must(t, err)
	if slices.ContainsFunc(checkpoint.Erasing, func(e partition.Erase) bool { return e.Key == key }) {
		got = append(got, "checkpoint")
	}
	for _, m := range messages(t, conn, subject.LogStream(p), subject.Log(p, subject.KindEvents)) {
		if bytes.Contains(m.Data, []byte(key)) {
			got = append(got, "log")
		}
	}
	name, err := subject.BucketKey(key)
	testutil.Must(t, err)
	if len(messages(t, conn, shards.Stream(p), shards.Prefix(p)+name)) > 0 { // EachSnapshot would hide it
		got = append(got, "snapshot")
	}
	if len(transitionsOf(t, conn, key)) > 0 {
		got = append(got, "transitions")
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("places that have the erased user: got %v, want %v", got, want)
	}
	return nil
}
