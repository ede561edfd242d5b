package session_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

func newCartRun(t *testing.T) *entityRun {
	t.Helper()
	r := newEntityRun(t)
	r.rs = compileYAML(t, 1, `{audience: cart, when: {event: Added, within: 1d}}`)
	return r
}

func TestSharedIDIsNeverMerged(t *testing.T) {
	t.Parallel()
	for _, id := range []string{"guest", "0", "NaN", "false", "anonymousId", " GUEST"} {
		r := newCartRun(t)
		r.send(fmt.Sprintf(`"event":"Added","anonymousId":%q`, id))
		r.want(id + " entered cart /" + id)
		r.send(fmt.Sprintf(`"type":"identify","userId":"ann","anonymousId":%q`, id))
		r.want()
		r.send(fmt.Sprintf(`"type":"alias","userId":"ann","previousId":%q`, id))
		r.want(membership.ReasonSignIn)
		r.send(fmt.Sprintf(`"event":"Added","userId":"ann","anonymousId":%q`, id))
		r.want("ann entered cart ann/")
	}
}

func TestUserWithSharedIDCanBeRenamed(t *testing.T) {
	t.Parallel()
	r := newCartRun(t)
	r.send(`"event":"Added","userId":0`)
	r.send(`"type":"alias","userId":"ann","previousId":0`)
	r.at += 60_000 // this run delivers the response before the history, so the merge waits for its timeout
	r.pass(0)
	r.want("0 entered cart 0/", "0 exited cart 0/", "ann entered cart ann/")
}

// TestUpgradeUnlinksSharedID makes the states of evaluation 18 by merging another id, and renaming it in the snapshots.
func TestUpgradeUnlinksSharedID(t *testing.T) {
	t.Parallel()
	r := newCartRun(t)
	current := r.rs
	definition, _ := current.Definition("cart")
	var err error
	r.rs, err = rules.CompileFor(18, 1, []audience.Versioned{{Definition: definition, Version: 1}})
	if err != nil {
		t.Fatal(err)
	}
	r.send(`"event":"Viewed","anonymousId":"other"`)
	r.send(`"type":"identify","userId":"ann","anonymousId":"other"`)
	signedIn := r.at - 5
	r.stored["guest"] = bytes.ReplaceAll(r.stored["other"], []byte("other"), []byte("guest"))
	r.stored["ann"] = bytes.ReplaceAll(r.stored["ann"], []byte("other"), []byte("guest"))
	if got := r.load("guest").SignedInAs(); got != "ann" {
		t.Fatalf("before the upgrade: got the user %q, want ann", got)
	}
	for _, key := range []membership.UserKey{"guest", "ann"} {
		r.step(key, rules.Input{Kind: rules.RulesInput, Rules: current})
	}
	r.rs = current
	r.send(fmt.Sprintf(`"event":"Added","anonymousId":"guest","timestamp":%d`, signedIn))
	r.send(`"event":"Added","userId":"ann"`)
	r.want("guest entered cart /guest", "ann entered cart ann/")
}
