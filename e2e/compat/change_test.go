//go:build compat

package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// Revision 1 counts no event "Read", so revision 2 needs a backfill. Its exact counts show a lost or a
// repeated event.
const (
	beforeChange = "{audience: viewer, when: {event: Viewed, within: 1d}}"
	change       = "{audience: twice, when: {event: Read, count: {eq: 2}, within: 1d}}\n---\n" +
		"{audience: thrice, when: {event: Read, count: {eq: 3}, within: 1d}}"
	readers = 60
)

// TestChangeInProgressCompletes stops a release at several stages of a change of definitions. This build
// must complete it, with one entry for each user.
func TestChangeInProgressCompletes(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release17, func(t *testing.T, r *release) {
		for stage, reach := range map[string]func(*changingSite, *testing.T){
			"not in the logs":   (*changingSite).storeChange,
			"passed by a pause": (*changingSite).pauseAheadOfChange,
			"no user swept":     func(s *changingSite, t *testing.T) { s.interruptSweep(t, 0) },
			"some users swept":  func(s *changingSite, t *testing.T) { s.interruptSweep(t, readers/2) },
		} {
			t.Run(stage, func(t *testing.T) {
				t.Parallel()
				s := newChangingSite(t, r)
				reach(s, t)
				s.verify(t)
			})
		}
	})
}

// changingSite is an installation on an external server, which runs while no node does.
type changingSite struct {
	cluster   *servers.Cluster
	localCopy string
	old       *node // stopped, but it runs the release's commands
	conn      *bus.Conn
	js        jetstream.JetStream
	client    *usher.Client
	users     []string // sorted
}

// newChangingSite has a release store the readers, and stops it.
func newChangingSite(t *testing.T, r *release) *changingSite {
	t.Helper()
	s := &changingSite{cluster: servers.Start(t, servers.Config{Partitions: 2}), localCopy: t.TempDir()}
	s.old = serveOn(t, r.binary, s.cluster, "--local-copy", s.localCopy)
	var err error
	s.conn, err = bus.Connect(t.Context(), bus.Config{URL: s.cluster.URL(), User: "usher", Password: "usher"})
	testutil.Must(t, err)
	t.Cleanup(s.conn.Close)
	s.js, err = jetstream.New(s.conn.NATS())
	testutil.Must(t, err)
	s.client = connect(t, s.old)

	s.users = storeReaders(t, s.old)
	s.old.stop(t)
	return s
}

// storeReaders stores revision 1 and users who read twice, and returns them sorted. Every third one first read
// before signing in.
func storeReaders(t *testing.T, n *node) (users []string) {
	t.Helper()
	n.apply(t, beforeChange)
	c := connect(t, n)
	for i := range readers {
		user, device := fmt.Sprintf("u%02d", i), fmt.Sprint("device", i)
		users = append(users, user)
		if i%3 == 0 {
			publish(t, c, usher.Event{AnonymousID: device, Event: "Read"}, usher.Event{AnonymousID: device, Event: "Viewed"},
				usher.Event{Type: usher.Identify, AnonymousID: device, UserID: user})
		} else {
			publish(t, c, usher.Event{UserID: user, Event: "Read"}, usher.Event{UserID: user, Event: "Viewed"})
		}
		publish(t, c, usher.Event{UserID: user, Event: "Read"})
	}
	awaitMembers(t, c, "viewer", strings.Join(users, " "))
	return users
}

func (s *changingSite) storeChange(t *testing.T) {
	t.Helper()
	s.old.apply(t, change, "--count=false", "--wait", "0")
	testutil.Must(t, wantRevisions(t, s.conn, 1))
}

// pauseAheadOfChange has this build pause an audience before any log has the release's change.
func (s *changingSite) pauseAheadOfChange(t *testing.T) {
	t.Helper()
	s.storeChange(t)
	_, err := s.conn.Definitions().TakeOver(t.Context())
	testutil.Must(t, err)
	paused, err := rules.Parse("pause.yaml", []byte(strings.Replace(beforeChange, "when:", "status: paused, when:", 1)))
	testutil.Must(t, err)
	pause, err := s.conn.Definitions().Apply(t.Context(), paused, bus.ApplyOptions{})
	testutil.Must(t, err)
	if !pause.Ahead {
		t.Errorf("got %+v, want a pause that is ahead of the backfill", pause)
	}
}

// interruptSweep lets the release store only some of the change's entries. The server refuses the others, so
// the sweep cannot end however fast the node is.
func (s *changingSite) interruptSweep(t *testing.T, entries int) {
	t.Helper()
	n := serveOn(t, s.old.usher, s.cluster, "--local-copy", s.localCopy, "--drain-timeout", "1s")
	limit := limitTransitions(t, s.conn, entries)
	n.apply(t, change, "--count=false", "--wait", "0")
	testutil.Eventually(t, func() error { return wantRevisions(t, s.conn, 2) })
	testutil.Eventually(t, func() error { return wantMessages(t, s.js, limit, subject.StreamTransitions) })
	testutil.Eventually(t, func() error {
		if entries > 0 && s.sweptUsers(t) == 0 {
			return fmt.Errorf("got no snapshot with the change, want some after %d entries", entries)
		}
		return nil
	})
	n.interrupt(t)
	testutil.Must(t, wantRevisions(t, s.conn, 2))
	t.Logf("the release saved %d of %d users with the change", s.sweptUsers(t), readers)
}

// wantRevisions returns an error unless both logs end at a revision, and some checkpoint precedes the change.
func wantRevisions(t *testing.T, conn *bus.Conn, want uint64) error {
	t.Helper()
	var logged, saved []uint64
	for p := range 2 {
		m, err := openStream(t, conn, subject.LogStream(p)).GetLastMsgForSubject(t.Context(), subject.Log(p, subject.KindRules))
		testutil.Must(t, err)
		revision, err := partition.DecodeRules(m.Data)
		testutil.Must(t, err)
		logged = append(logged, revision)
		checkpoint, err := conn.Checkpoint(t.Context(), p)
		testutil.Must(t, err)
		saved = append(saved, checkpoint.Revision)
	}
	if !slices.Equal(logged, []uint64{want, want}) || slices.Min(saved) != 1 {
		return fmt.Errorf("got the revisions %v in the logs and %v in the checkpoints, want %d and 1", logged, saved, want)
	}
	return nil
}

// sweptUsers counts the users whose snapshots have the change.
func (s *changingSite) sweptUsers(t *testing.T) (swept int) {
	t.Helper()
	heads := snapshotHeads(t, s.conn)
	for _, user := range s.users {
		if heads[user].Revision == 2 {
			swept++
		}
	}
	return swept
}

// verify starts this build, with the events of one more user waiting in the log.
func (s *changingSite) verify(t *testing.T) {
	t.Helper()
	waiting := usher.Event{UserID: "waiting", Event: "Read"}
	publish(t, s.client, waiting, waiting)
	n := serveOn(t, current, s.cluster, "--local-copy", s.localCopy)
	defer n.stop(t)
	wantChangeCompletes(t, n, s.users)
}

// wantChangeCompletes checks that the change counts each event of the readers and of the user "waiting" once.
func wantChangeCompletes(t *testing.T, n *node, users []string) {
	t.Helper()
	c := connect(t, n)
	everyone := strings.Join(users, " ") + " waiting"
	awaitMembers(t, c, "twice", everyone)
	n.apply(t, "{audience: later, when: {event: Read, within: 2d}}") // it waits for the change before it
	awaitMembers(t, c, "later", everyone)

	entries, err := c.Members(t.Context(), "twice")
	testutil.Must(t, err)
	for _, e := range entries {
		if e.Key != "waiting" && (e.N != 1 || e.Cause != usher.CauseRuleChanged) {
			t.Errorf("%s: got transition %d with cause %s, want 1 with %s", e.Key, e.N, e.Cause, usher.CauseRuleChanged)
		}
		publish(t, c, usher.Event{UserID: string(e.Key), Event: "Read"})
	}
	awaitMembers(t, c, "thrice", everyone)
	awaitMembers(t, c, "twice", "")
}
