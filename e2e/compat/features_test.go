//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/e2e/servers"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

const (
	// measuredUsers are enrolled before the upgrade. Every second one converts.
	measuredUsers = 20
	// busyEvents exceeds the positions in a snapshot's trail, so that it holds a periodic state.
	busyEvents = 1100
)

// TestStoredFeatures has a release store the state of each feature that 0.2.0
// added, and continues from its data directory and from its backup with this build.
func TestStoredFeatures(t *testing.T) {
	t.Parallel()
	eachReleaseSince(t, release16, testStoredFeatures)
}

func testStoredFeatures(t *testing.T, r *release) {
	current.path(t)
	f := &features{dir: t.TempDir(), receiver: newReceiver(t)}
	data, backup := t.TempDir(), f.path("release.zip")
	old := f.serve(t, r.binary, data)
	f.populate(t, old)
	old.run(t, "backup", backup)
	old.stop(t)

	// The subtests share the receiver and the sync's source, so they take turns.
	t.Run("data directory", func(t *testing.T) { f.verify(t, current, data, false) })
	t.Run("backup", func(t *testing.T) {
		restored := t.TempDir()
		run(t, current, "restore", backup, "--data", restored)
		f.verify(t, current, restored, true)
	})
	t.Run("before the first start", func(t *testing.T) { f.verifySnapshots(t, r, backup) })
}

// features is an installation's surroundings, and the data that the release stored and reported.
type features struct {
	dir      string
	receiver *receiver

	admin, revoked string // tokens
	session        []*http.Cookie
	populated      time.Time
	reports        map[string]any
	exports        []string
}

func (f *features) path(name string) string { return filepath.Join(f.dir, name) }

func (f *features) serve(t *testing.T, usher artifact, data string) *node {
	t.Helper()
	return serveData(t, usher, data, "--destination-allow-private", f.receiver.Listener.Addr().String(), "--sync-directory", "exports="+f.dir)
}

// call returns the response to an administrator's request, which must succeed.
func (f *features) call(t *testing.T, n *node, method, path, body string) string {
	t.Helper()
	resp := send(t, method, n.http+path, f.admin, body)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: status %d, %v\n%s", method, path, resp.StatusCode, err, text)
	}
	return string(text)
}

// wantFields checks that a JSON text contains the fields given in YAML.
func wantFields(t *testing.T, what, got, want string) {
	t.Helper()
	for _, lost := range missing(what, decode(t, want), decode(t, got)) {
		t.Error(lost)
	}
}

func (f *features) populate(t *testing.T, n *node) {
	t.Helper()
	writeFile(t, f.path("features.yaml"), strings.ReplaceAll(readFile(t, "testdata/features.yaml"), "RECEIVER", f.receiver.URL))
	n.run(t, "apply", f.path("features.yaml"))
	c := connect(t, n)
	for i := range measuredUsers {
		publish(t, c, usher.Event{UserID: fmt.Sprint("m", i), Event: "Browsed"})
		if i%2 == 0 {
			awaitClock(t, time.Now().Add(time.Millisecond)) // a goal event in the enrollment's millisecond does not convert
			publish(t, c, usher.Event{UserID: fmt.Sprint("m", i), Event: "Paid", Properties: map[string]any{"total": 10 + i}})
		}
	}
	for range busyEvents {
		publish(t, c, usher.Event{UserID: "clicker", Event: "Clicked"})
	}
	f.populateCredentials(t, n)
	f.receiver.populate(t, n)

	writeFile(t, f.path("crm.csv"), "id,plan,email\ns1,free,s1@x\ns2,free,s2@x\ns3,free,s3@x\ns4,free,s4@x\n")
	wantFields(t, "stored sync", n.run(t, "syncs", "run", "crm", "--json"), "{updated: 4}")
	writeFile(t, f.path("seats.csv"), "id,seats\ns1,3\ns2,5\n")
	n.run(t, "sync", f.path("seats.csv"), "--key", "id", "--state", f.path("state"))

	day := func(ago int) string { return time.Now().AddDate(0, 0, -ago).UTC().Format(time.DateOnly) }
	writeFile(t, f.path("orders.csv"), fmt.Sprintf("user_id,timestamp\nregular,%s\nregular,%s\nonce,%[2]s\n", day(9), day(3)))
	n.run(t, "import", f.path("orders.csv"), "--event", "Ordered", "--covers-from", "lifetime")
	f.call(t, n, http.MethodPut, "/v1/lists/invited", `{"text": "s1\ns2"}`)

	n.run(t, "publish", "erased", `{"event": "Ordered"}`)
	n.run(t, "forget", "erased")
	awaitMembers(t, c, "repeat-buyer", "regular")
	awaitMembers(t, c, "invited", "s1 s2")
	awaitMembers(t, c, "busy", "clicker")
	f.populated = time.Now()
	testutil.Eventually(t, func() error { // until the snapshots are saved and the goal windows have closed
		if r := readLift(t, n); r.AsOf.Before(f.populated) || r.Treated.Closed+r.HeldOut.Closed != measuredUsers {
			return fmt.Errorf("the lift report is incomplete: %+v", r)
		}
		return nil
	})
	if r := readLift(t, n); r.Treated.Converted == 0 || r.HeldOut.Converted == 0 {
		t.Fatalf("want conversions in both groups: %+v", r)
	}
	f.exports, f.reports = export(t, n), f.report(t, n)
}

func (f *features) populateCredentials(t *testing.T, n *node) {
	t.Helper()
	f.admin = strings.TrimSpace(n.run(t, "tokens", "create", "deploy", "--scope", "admin", "--expires", "30d"))
	f.revoked = strings.TrimSpace(n.run(t, "tokens", "create", "leaked"))
	n.run(t, "tokens", "revoke", "leaked")
	n.run(t, "keys", "create", "site", "--public", "--rate", "50", "--server-only", "Paid", "--drop-crawlers")
	login := fmt.Sprintf(`{"name": "ann", "password": %q}`, strings.TrimSpace(n.run(t, "accounts", "create", "ann", "--admin")))
	resp := send(t, http.MethodPost, n.http+"/console/session", "", login)
	defer resp.Body.Close()
	f.session = resp.Cookies()
}

type liftReport struct {
	AsOf             time.Time
	Treated, HeldOut struct{ Enrolled, Closed, Converted int }
}

func readLift(t *testing.T, n *node) (r liftReport) {
	t.Helper()
	if err := json.Unmarshal([]byte(n.run(t, "lift", "nudged", "--json")), &r); err != nil {
		t.Fatal(err)
	}
	return r
}

// pick returns some fields of a JSON object, which must have them.
func pick(t *testing.T, text string, names ...string) map[string]any {
	t.Helper()
	object, _ := decode(t, text).(map[string]any)
	picked := make(map[string]any)
	for _, name := range names {
		if picked[name] = object[name]; picked[name] == nil {
			t.Fatalf("no field %s in %s", name, text)
		}
	}
	return picked
}

func liftFields(t *testing.T, n *node) map[string]any {
	t.Helper()
	return pick(t, n.run(t, "lift", "nudged", "--json"), "started", "treated", "heldOut", "unreadable")
}

// report returns results that an upgrade may add to, but must not change.
func (f *features) report(t *testing.T, n *node) map[string]any {
	t.Helper()
	erasures := filepath.Join(t.TempDir(), "erasures.json")
	n.run(t, "erasures", "export", erasures)
	reports := map[string]any{
		"definitions":  decode(t, n.run(t, "get", "-o", "yaml")),
		"lift":         liftFields(t, n),
		"erasure list": decode(t, readFile(t, erasures)),
		"erased user":  pick(t, n.run(t, "inspect", "erased", "--json"), "erased", "traitsBlocked"),
		"stored sync":  pick(t, f.call(t, n, http.MethodGet, "/v1/syncs/crm", ""), "lastRun", "lastSuccess"),
		"history":      decode(t, f.call(t, n, http.MethodPost, "/v1/history", "{}")),
	}
	for _, path := range []string{"/v1/tokens", "/v1/keys", "/v1/accounts", "/v1/audit"} {
		reports[path] = decode(t, f.call(t, n, http.MethodGet, path, ""))
	}
	for audience, key := range map[string]string{"busy": "clicker", "repeat-buyer": "regular"} {
		for _, at := range [][]string{nil, {"--at", f.populated.UTC().Format(time.RFC3339Nano)}} {
			explanation := n.run(t, append([]string{"explain", audience, key, "--json"}, at...)...)
			reports[fmt.Sprint("explain ", audience, at)] = pick(t, explanation, "member", "since", "when")
		}
	}
	return reports
}

// export returns the rows of each audience's export, sorted.
func export(t *testing.T, n *node) (rows []string) {
	t.Helper()
	for _, audience := range []string{"pro", "invited", "nudged", "repeat-buyer"} {
		for row := range strings.Lines(n.run(t, "members", audience, "--traits", "plan,email,seats")) {
			rows = append(rows, audience+" "+row)
		}
	}
	slices.Sort(rows)
	return rows
}

// verify starts a build on the data that populate stored, and continues each feature.
func (f *features) verify(t *testing.T, build artifact, data string, restored bool) {
	f.receiver.acceptAll()
	n := f.serve(t, build, data)
	defer n.stop(t)
	if got := export(t, n); !slices.Equal(got, f.exports) {
		t.Errorf("exports:\n%s\nwant:\n%s", got, f.exports)
	}
	for _, lost := range missing("report", f.reports, f.report(t, n)) {
		t.Error(lost)
	}
	if got := request(t, http.MethodGet, n.http+"/v1/audiences", f.revoked, ""); got != http.StatusUnauthorized {
		t.Errorf("revoked token: status %d, want 401", got)
	}
	if got := request(t, http.MethodGet, n.http+"/v1/audit", "", "", f.session...); got != http.StatusOK {
		t.Errorf("console session: status %d, want 200", got)
	}
	f.receiver.verify(t, n, restored)

	// The syncs send only changed rows, and a changed row fires the trigger.
	writeFile(t, f.path("crm.csv"), "id,plan,email\ns1,free,s1@x\ns2,pro,s2@x\ns3,free,s3@x\n")
	wantFields(t, "stored sync", n.run(t, "syncs", "run", "crm", "--json"), "{updated: 1, unchanged: 2, removed: 1}")
	f.receiver.await(t, "refused s2 stuck")
	state := t.TempDir()
	if err := os.CopyFS(state, os.DirFS(f.path("state"))); err != nil {
		t.Fatal(err)
	}
	wantFields(t, "sync", n.run(t, "sync", f.path("seats.csv"), "--key", "id", "--state", state, "--json"), "{updated: 0, unchanged: 2}")

	c := connect(t, n)
	wantFields(t, "import", n.run(t, "import", f.path("orders.csv"), "--event", "Ordered", "--covers-from", "lifetime", "--json"), "{repeated: 3}")
	before := f.populated.Add(-time.Hour)
	publish(t, c, usher.Event{UserID: "erased", Event: "Ordered", Timestamp: before}, usher.Event{UserID: "erased", Event: "Ordered", Timestamp: before})
	publish(t, c, usher.Event{UserID: "once", Event: "Ordered"}, usher.Event{UserID: "newcomer", Event: "Browsed"})
	wantFields(t, "list", f.call(t, n, http.MethodPut, "/v1/lists/invited", `{"text": "s2\ns3"}`), "{replaces: true, added: 1, removed: 1}")
	awaitMembers(t, c, "invited", "s2 s3")
	testutil.Eventually(t, func() error {
		if r := readLift(t, n); r.Treated.Enrolled+r.HeldOut.Enrolled != measuredUsers+1 {
			return fmt.Errorf("the measurement did not enroll one more user: %+v", r)
		}
		return nil
	})
	awaitMembers(t, c, "repeat-buyer", "once regular")
}

// verifySnapshots reads snapshots that no node has upgraded: a lift report is right, and a
// preview of an older evaluation is refused.
func (f *features) verifySnapshots(t *testing.T, r *release, backup string) {
	c := servers.Start(t, servers.Config{Partitions: 2})
	run(t, current, asNode(c, "restore", backup)...)
	idle := &node{usher: current, nats: c.URL(), login: []string{"--user", "usher", "--password", "usher"}}
	for _, lost := range missing("lift", f.reports["lift"], liftFields(t, idle)) {
		t.Error(lost)
	}
	writeFile(t, f.path("edit.yaml"), "audience: repeat-buyer\nwhen: {event: Ordered, count: 1, within: 30d}\n")
	dryRun := asNode(c, "apply", f.path("edit.yaml"), "--dry-run")
	if r.evaluation == rules.EvaluationVersion {
		run(t, current, dryRun...)
		return
	}
	preview := start(t, current, dryRun...)
	if code := preview.End(t); code != 1 || !strings.Contains(preview.Err.String(), bus.ErrEvaluation.Error()) {
		t.Errorf("preview: exit code %d, want 1 and %v\n%s", code, bus.ErrEvaluation, preview.Err)
	}
}
