package main

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/internal/report/measure"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestFirstLight follows the README: serve, apply, publish, watch.
func TestFirstLight(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	if said := i.err.String(); strings.Contains(said, "taken over") {
		t.Errorf("a first start tells of partitions that were taken over:\n%s", said)
	}
	file := write(t, "buyers.yaml", buyersText+"---\n"+viewers(2))
	out, said := mustRun(t, "apply", file, "--nats", i.url)
	if !strings.Contains(out, "+ buyers") || !strings.Contains(out, "+ viewers") || !strings.Contains(said, "revision 1 active on 2 partitions") {
		t.Fatalf("apply:\n%s%s", out, said)
	}

	watching := begin(t, "", nil, "watch", "--nats", i.url)
	watching.err.await(t, "watching all audiences")
	mustRun(t, "publish", "u.42", `{"event": "Product Viewed"}`, "--nats", i.url)
	mustRun(t, "publish", "u.42", `{"event": "Product Viewed"}`, "--nats", i.url)
	watching.out.await(t, `\d\d:\d\d:\d\d\.\d{3} entered viewers +u\.42 +event +\| event Product Viewed.*: 2, needs >= 2\n`)

	members := begin(t, "", nil, "watch", "viewers", "--members", "--json", "--nats", i.url)
	members.out.await(t, `"type":"entered","id":"[0-9a-f]{32}","live":true,"audience":"viewers".*"key":"u\.42"`)
	mustRun(t, "publish", "u_7", `{"type":"track","event":"Order Completed","anonymousId":"u_7"}`, "--nats", i.url)
	watching.out.await(t, `entered buyers +u_7 `)

	out, _ = mustRun(t, "inspect", "u.42", "--nats", i.url)
	if !strings.Contains(out, "member of viewers since") || !strings.Contains(out, "2 events") {
		t.Errorf("inspect:\n%s", out)
	}
	out, _ = mustRun(t, "inspect", "u.42", "--json", "--nats", i.url)
	var inspection actors.Inspection
	if err := json.Unmarshal([]byte(out), &inspection); err != nil || len(inspection.Memberships) != 1 {
		t.Errorf("inspect --json: %v\n%s", err, out)
	}
	// A watcher may get a transition before the node gets its acknowledgement.
	for asked := time.Now(); ; {
		out, _ = mustRun(t, "status", "--nats", i.url)
		if strings.Contains(out, ": ready") && strings.Contains(out, "2 transitions, 0 rejected") {
			break
		}
		if time.Since(asked) > testutil.Timeout {
			t.Fatalf("status:\n%s", out)
		}
	}

	if code := interrupt(t, watching); code != exitInterrupted {
		t.Errorf("watch, interrupted: exit code %d, want %d", code, exitInterrupted)
	}
	i.cancel(&interruption{syscall.SIGTERM})
	if code := i.end(t); code != exitOK {
		t.Errorf("serve, terminated: exit code %d, want 0\n%s", code, i.err)
	}
	i.err.await(t, `stopped`)
}

func interrupt(t *testing.T, c *call) int {
	t.Helper()
	c.cancel(&interruption{os.Interrupt})
	return c.end(t)
}

// TestServeAgain: a restart on the same directory keeps all data, and the settings fixed at installation.
func TestServeAgain(t *testing.T) {
	t.Parallel()
	data, definitions := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(definitions, "buyers.yaml"), []byte(buyersText), 0o600); err != nil {
		t.Fatal(err)
	}
	first := serveOn(t, data, "--audiences", definitions, "--forget-keys", "200h")
	mustRun(t, "publish", "u", `{"event": "Order Completed"}`, "--nats", first.url)
	begin(t, "", nil, "watch", "--members", "--nats", first.url).out.await(t, "entered buyers +u ")
	if code := interrupt(t, first.call); code != exitInterrupted {
		t.Errorf("serve, interrupted: exit code %d, want %d\n%s", code, exitInterrupted, first.err)
	}

	again := begin(t, "", nil, "serve", "--listen", "127.0.0.1:0", "--http", "", "--data", data, "--audiences", definitions)
	url := again.err.await(t, `(?s)NATS +(\S+)\n.*operators +none.*, 2 partitions.*audiences +1, revision 1`)[1]
	begin(t, "", nil, "watch", "buyers", "--members", "--nats", url).out.await(t, "entered buyers +u ")
	interrupt(t, again)

	for _, tt := range []struct {
		flag, value, want string
		code              int
	}{
		{"--partitions", "3", "use 2,", exitUsage},
		{"--forget-keys", "300h", "use 200h0m0s,", exitUsage},
		{"--no-activity", "Heartbeat", "--change-no-activity", exitUsage},
		{"--change-no-activity", "--no-activity=*", "must not match every event", exitFailed},
		{"--keep", "180h", "must be shorter than 176h0m0s", exitUsage},
	} {
		code, _, said := usherRun(t, "serve", "--listen", "127.0.0.1:0", "--http", "", "--data", data, tt.flag, tt.value)
		if code != tt.code || !strings.Contains(said, tt.want) {
			t.Errorf("serve with %s %s: exit code %d, want %d with %q\n%s", tt.flag, tt.value, code, tt.code, tt.want, said)
		}
	}
}

// TestServeRefusesWhatIsTaken: a port or a directory in use is named.
func TestServeRefusesWhatIsTaken(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	address := strings.TrimPrefix(i.url, "nats://")
	code, _, said := usherRun(t, "serve", "--listen", address, "--http", "", "--data", t.TempDir())
	if code != exitFailed || !strings.Contains(said, address) || !strings.Contains(said, "choose another port with --listen") {
		t.Errorf("serve on a used port: exit code %d\n%s", code, said)
	}
	code, _, said = usherRun(t, "serve", "--listen", "127.0.0.1:0", "--http", "", "--data", i.data)
	if code != exitFailed || !strings.Contains(said, i.data) || !strings.Contains(said, "--data") {
		t.Errorf("serve on a used directory: exit code %d\n%s", code, said)
	}
	code, _, said = usherRun(t, "serve", "--listen", "127.0.0.1:0", "--http", strings.TrimPrefix(i.http, "http://"), "--data", t.TempDir())
	if code != exitFailed || !strings.Contains(said, "--http") {
		t.Errorf("serve with a used HTTP port: exit code %d\n%s", code, said)
	}
}

// TestServeRefusesWrongDefinitions, before it starts anything.
func TestServeRefusesWrongDefinitions(t *testing.T) {
	t.Parallel()
	file := write(t, "wrong.yaml", "audience: a\nwhen: {evnt: x}\n")
	data := filepath.Join(t.TempDir(), "data")
	code, _, said := usherRun(t, "serve", "--listen", "127.0.0.1:0", "--http", "", "--data", data, "--audiences", filepath.Dir(file))
	if code != exitUsage || !strings.Contains(said, "wrong.yaml:2:8") {
		t.Errorf("serve --audiences with a mistake: exit code %d\n%s", code, said)
	}
	if _, err := os.Stat(data); !os.IsNotExist(err) {
		t.Errorf("the data directory was made before the definitions were read: %v", err)
	}
}

// TestOperators requests the health checks and metrics.
func TestOperators(t *testing.T) {
	t.Parallel()
	i := serveForTest(t, "--lease", "1m") // readiness must outlast a busy machine
	for path, want := range map[string]string{
		"/healthz": "ok\n", "/readyz": "ok\n", "/metrics": "usher_ready 1\n",
	} {
		response, err := http.Get(i.http + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK || !strings.Contains(string(body), want) {
			t.Errorf("GET %s: %s, %v\n%s", path, response.Status, err, body)
		}
		if err := response.Body.Close(); err != nil {
			t.Error(err)
		}
		if path == "/metrics" {
			for _, name := range []string{`usher_partition_state{partition="0",state="serving"} 1`, `usher_partition_lag_messages{partition="1"} 0`, `usher_transitions_total{partition="0"} 0`, "process_resident_memory_bytes"} {
				if !strings.Contains(string(body), name) {
					t.Errorf("/metrics lacks %s", name)
				}
			}
		}
	}
}

// TestLogFormatJSON: every log line is an object, including the banner.
func TestLogFormatJSON(t *testing.T) {
	t.Parallel()
	c := begin(t, "", nil, "serve", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--data", t.TempDir(), "--partitions", "1", "--log-format", "json")
	c.err.await(t, `"msg":"ready","nats":"nats://127\.0\.0\.1:\d+"`)
	c.cancel(&interruption{syscall.SIGTERM})
	if code := c.end(t); code != exitOK {
		t.Errorf("exit code %d", code)
	}
	for line := range strings.Lines(c.err.String()) {
		var object map[string]any
		if err := json.Unmarshal([]byte(line), &object); err != nil {
			t.Errorf("not a JSON object: %s", line)
		}
	}
}

// TestServeAgainKeepsLaterWork restarts with files that are older than the installation.
func TestServeAgainKeepsLaterWork(t *testing.T) {
	t.Parallel()
	const offer = "audience: offer\nwhen: {event: Viewed}\ngoal: {event: Bought, within: 7d}\n"
	data, files := t.TempDir(), write(t, "files.yaml", offer)
	i := serveOn(t, data, "--audiences", files, "--prune")
	restart := func() {
		interrupt(t, i.call)
		i = serveOn(t, data, "--audiences", files, "--prune")
	}
	bearer := "Bearer " + createToken(t, i, "editor", "--scope", "edit")
	upload := func(list, id string) {
		if status := directCaller(i).with("Authorization", bearer).status(t, "PUT /v1/lists/"+list, `{"text": "`+id+`"}`); status != http.StatusOK {
			t.Fatalf("the upload: status %d", status)
		}
		begin(t, "", nil, "watch", list, "--members", "--nats", i.url).out.await(t, "entered "+list+" +"+id)
	}
	upload("vips", "ann")
	copied, _ := mustRun(t, "get", "vips", "--nats", i.url)
	if err := os.WriteFile(files, []byte(offer+"---\n"+copied), 0o600); err != nil {
		t.Fatal(err)
	}
	upload("vips", "ben")
	upload("blocked", "cat")
	mustRun(t, "apply", write(t, "edit.yaml", offer+"holdout: {percent: 0.01}\n"), "--yes", "--nats", i.url)
	mustRun(t, "publish", "dan", `{"event": "Viewed"}`, "--nats", i.url)
	begin(t, "", nil, "watch", "offer", "--members", "--nats", i.url).out.await(t, "entered offer +dan")

	restart()
	for list, id := range map[string]string{"vips": "ben", "blocked": "cat"} {
		if out, _ := mustRun(t, "explain", list, id, "--nats", i.url); !strings.Contains(out, id+" is a member") {
			t.Errorf("after a restart: %s", out)
		}
	}
	var saved measure.Report
	out, _ := mustRun(t, "lift", "offer", "--ended", "--json", "--nats", i.url)
	if err := json.Unmarshal([]byte(out), &saved); err != nil || saved.HoldoutPercent != 0.01 || saved.Treated.Enrolled != 1 {
		t.Errorf("the saved report: %v: %s", err, out)
	}

	mustRun(t, "apply", write(t, "later.yaml", buyersText+"---\ndestination: crm\naudience: buyers\nurl: http://127.0.0.1:1/crm\n"), "--nats", i.url)
	restart()
	mustRun(t, "get", "buyers", "--nats", i.url)
	if _, out, _ := usherRun(t, "status", "--nats", i.url); !strings.Contains(out, "ALARM apply_blocked") || !strings.Contains(i.err.String(), "destination crm uses audience buyers") {
		t.Errorf("status:\n%s\nlog:\n%s", out, i.err)
	}
}

// TestServeTellsItsMistakesFromStoredOnes: only a mistake in the files ends the node.
func TestServeTellsItsMistakesFromStoredOnes(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	i := serveOn(t, data)
	bearer := "Bearer " + createToken(t, i, "editor", "--scope", "edit")
	if status := directCaller(i).with("Authorization", bearer).status(t, "PUT /v1/lists/vips", `{"text": "ann"}`); status != http.StatusOK {
		t.Fatalf("the upload: status %d", status)
	}
	mustRun(t, "apply", write(t, "buyers.yaml", buyersText), "--nats", i.url)
	mustRun(t, "delete", "buyers", "--yes", "--nats", i.url)
	interrupt(t, i.call)
	for _, text := range []string{"audience: a\nwhen: {audience: buyers}", "audience: vips\nwhen: {event: Paid}"} {
		i = serveOn(t, data, "--audiences", write(t, "files.yaml", text))
		if interrupt(t, i.call); !strings.Contains(i.err.String(), "alarm=apply_blocked") {
			t.Errorf("%s: no alarm in\n%s", text, i.err)
		}
	}
	typo := write(t, "files.yaml", "audience: a\nwhen: {audience: vip}")
	if code, _, said := usherRun(t, "serve", "--listen", "127.0.0.1:0", "--http", "", "--data", data, "--audiences", typo); code != exitUsage {
		t.Errorf("an audience that never existed: exit code %d\n%s", code, said)
	}
}
