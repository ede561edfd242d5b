package main

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/destination"
)

func TestDiscardAndRestoreTriggers(t *testing.T) {
	t.Parallel()
	r := newDestinationRig(t)
	r.run(exitOK, "", "apply", write(t, "all.yaml", "audience: cart\nwhen: {event: Product Added}\n---\n"+
		"{destination: push, audience: cart, mode: trigger, url: '"+r.receiver+"'}\n"))
	r.run(exitOK, "", "publish", "ann", `{"event": "Product Added"}`)
	r.await(func(s *destination.Status) bool { return s.DeadLetters == 1 })
	r.status.Store(http.StatusOK)
	r.run(exitOK, "1 dead letter discarded", "destinations", "discard", "push")
	r.run(exitOK, "push: 0 sent", "destinations", "redrive", "push")
	r.run(exitOK, "destinations.discard", "audit")
	r.run(exitFailed, "no such destination", "destinations", "discard", "missing")

	r.run(exitOK, "", "destinations", "pause", "push")
	r.run(exitOK, "", "destinations", "skip", "push")
	r.await(func(s *destination.Status) bool { return s.State == destination.StateRunning && s.DeadLetters == 0 })
	file := filepath.Join(t.TempDir(), "backup.zip")
	r.run(exitOK, "", "backup", file)
	r.node.cancel(&interruption{syscall.SIGTERM})
	r.node.end(t)
	for _, args := range [][]string{{"restore", file, "--data", t.TempDir()}, {"restore", "--copied", r.dir}} {
		code, _, said := usherRun(t, args...)
		if code != exitOK || !strings.Contains(said, "push: 0 pending") || !strings.Contains(said, "usher destinations skip NAME") {
			t.Errorf("%v: got code %d:\n%s", args, code, said)
		}
	}
}

func TestRestoreResumeAndSkipCountWaitingMessages(t *testing.T) {
	t.Parallel()
	const waiting = "1 message waiting for the sending hours"
	r := newDestinationRig(t)
	opens := time.Now().UTC().Add(12 * time.Hour).Hour()
	r.run(exitOK, "", "apply", write(t, "all.yaml", fmt.Sprintf("audience: cart\nwhen: {event: Product Added}\n---\n"+
		"{channel: email, url: '%s', address: {trait: email}, consent: none, send_during: {hour: %d, tz: UTC}}\n---\n"+
		"{destination: push, audience: cart, channel: email}\n", r.receiver, opens)))
	r.run(exitOK, "", "publish", "ann", `{"type": "identify", "userId": "ann", "traits": {"email": "ann@example.com"}}`)
	r.run(exitOK, "", "publish", "ann", `{"event": "Product Added", "userId": "ann"}`)
	r.await(func(s *destination.Status) bool { return s.Waiting == 1 && s.Pending == 0 })
	r.run(exitOK, waiting, "destinations", "list")

	file := filepath.Join(t.TempDir(), "backup.zip")
	r.run(exitOK, "", "backup", file)
	wantParts(t, runIn(t, nil, "restore", file, "--data", t.TempDir()), "push: 0 pending, "+waiting, "Use `resume`")
	r.run(exitOK, waiting, "destinations", "resume", "push")
	r.run(exitOK, "drops "+waiting, "destinations", "skip", "channel/email")
}

func TestRestoreAdvisesNoSkipOfAWaitingAnnouncement(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status destination.Status
		skip   bool
	}{
		{destination.Status{Audience: "sale"}, true},
		{destination.Status{Audience: "cart", Waiting: 1}, true},
		{destination.Status{Audience: "sale", Waiting: 1}, false},
		{destination.Status{Audience: "coupon", Follows: "sale", Waiting: 1}, false},
	} {
		got := announcementAdvice("sale", []destination.Status{c.status})
		if strings.Contains(got, "destinations skip") != c.skip {
			t.Errorf("%d wait for %s: got %q, want the advice to skip: %t", c.status.Waiting, c.status.Audience, got, c.skip)
		}
	}
}
