package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestDemo runs the demo as a pipe sees it: every audience has an entry and
// an exit, and time alone makes at least two kinds of exit.
func TestDemo(t *testing.T) {
	t.Parallel()
	p := start(t, "demo", "--for", "20s")
	if code := p.End(t); code != 0 {
		t.Fatalf("exit code %d\n%s%s", code, p.Out, p.Err)
	}
	lines := regexp.MustCompile(`(?m)^\d\d:\d\d:\d\d\.\d{3} (entered|exited) +([a-z-]+) +[a-z]+-[a-z]+ +([a-z_]+)`).
		FindAllStringSubmatch(p.Out.String(), -1)
	types, causes := map[string]map[string]int{}, map[string]int{}
	for _, l := range lines {
		if types[l[2]] == nil {
			types[l[2]] = map[string]int{}
		}
		types[l[2]][l[1]]++
		if l[1] == "exited" && (l[3] == "window" || l[3] == "session_end" || l[3] == "deadline") {
			causes[l[3]]++
		}
	}
	if len(types) != 5 {
		t.Errorf("transitions of %d audiences, want 5: %v", len(types), types)
	}
	for audience, n := range types {
		if n["entered"] == 0 || n["exited"] == 0 {
			t.Errorf("%s: %v, want an entry and an exit", audience, n)
		}
	}
	if len(causes) < 2 {
		t.Errorf("exits by time alone: %v, want two kinds", causes)
	}
	if !strings.Contains(p.Out.String(), "EXITS BY CAUSE") || !strings.Contains(p.Out.String(), "p99") {
		t.Errorf("no summary in:\n%s", p.Out)
	}
}

// TestDemoInterrupted ends with the summary, too.
func TestDemoInterrupted(t *testing.T) {
	t.Parallel()
	p := start(t, "demo")
	p.Await(t, p.Out, "entered")
	p.Signal(t, os.Interrupt)
	if code := p.End(t); code != 130 || !strings.Contains(p.Out.String(), "EXITS BY CAUSE") {
		t.Errorf("exit code %d, want 130 and a summary\n%s%s", code, p.Out, p.Err)
	}
}

// demoCluster is what the shop page knows of the cluster.
type demoCluster struct {
	Partition int
	Nodes     []struct {
		Name       string
		PID        int
		Partitions []int
	}
}

// askShop sends a request to the demo's shop, decodes the response into result, and returns its status.
func askShop(t *testing.T, method, url, fetchSite string, result any) int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	testutil.Must(t, err)
	request.Header.Set("Sec-Fetch-Site", fetchSite)
	response, err := http.DefaultClient.Do(request)
	testutil.Must(t, err)
	defer response.Body.Close()
	if result != nil {
		testutil.Must(t, json.NewDecoder(response.Body).Decode(result))
	}
	return response.StatusCode
}

// awaitDemoNodes waits until that many nodes share the partitions evenly, and returns the cluster and the node of
// the visitor ann.
func awaitDemoNodes(t *testing.T, shop string, nodes int) (c demoCluster, holder string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		c = demoCluster{}
		askShop(t, http.MethodGet, shop+"/cluster/visitors/ann", "same-origin", &c)
		owned := 0
		for _, n := range c.Nodes {
			if n.PID != 0 && len(n.Partitions) == 6/nodes {
				owned += len(n.Partitions)
			}
			if slices.Contains(n.Partitions, c.Partition) {
				holder = n.Name
			}
		}
		if len(c.Nodes) != nodes || owned != 6 {
			return fmt.Errorf("got %+v, want %d nodes with even shares", c, nodes)
		}
		return nil
	})
	return c, holder
}

func TestDemoKeepsBetweenOneAndSixNodesThatEndWithIt(t *testing.T) {
	t.Parallel()
	binary, err := build()
	testutil.Must(t, err)
	p := program.Start(t, exec.Command("env", "TMPDIR="+t.TempDir(), binary, "demo", "--for", "10m")) // a killed demo leaves its data
	shop := p.Await(t, p.Err, `shop: (\S+)`)[1]
	refuses := func(path, want string) {
		t.Helper()
		var got struct{ Message string }
		if status := askShop(t, http.MethodPost, shop+path, "same-origin", &got); status != http.StatusConflict || !strings.Contains(got.Message, want) {
			t.Errorf("%s: got %d %q, want 409 and %q", path, status, got.Message, want)
		}
	}
	if status := askShop(t, http.MethodPost, shop+"/cluster/nodes", "cross-site", nil); status != http.StatusForbidden {
		t.Errorf("from another site: got %d, want 403", status)
	}
	if status := askShop(t, http.MethodPost, shop+"/stock/boom/sell-out", "cross-site", nil); status != http.StatusForbidden {
		t.Errorf("sell out from another site: got %d, want 403", status)
	}
	refuses("/stock/nothing/sell-out", "no product")
	refuses("/cluster/visitors/ann/stop/node-9", "no node was stopped")
	for nodes := 3; nodes > 1; nodes-- {
		_, holder := awaitDemoNodes(t, shop, nodes)
		var got struct{ From, To, Message string }
		askShop(t, http.MethodPost, shop+"/cluster/visitors/ann/stop/"+holder, "same-origin", &got)
		if got.From != holder || got.To == holder || got.To == "" {
			t.Fatalf("got %+v, want a failover from %s", got, holder)
		}
	}
	_, last := awaitDemoNodes(t, shop, 1)
	refuses("/cluster/visitors/ann/stop/"+last, "is the last node")
	for range 5 {
		if status := askShop(t, http.MethodPost, shop+"/cluster/nodes", "same-origin", nil); status != http.StatusOK {
			t.Fatalf("add a node: got %d, want 200", status)
		}
	}
	awaitDemoNodes(t, shop, 6)
	refuses("/cluster/nodes", "at most 6 nodes")

	// The nodes share the demo's standard error, so the wait for its end includes theirs.
	p.Signal(t, os.Kill)
	p.End(t)
}

func TestDemoRemovesItsDataWhenItsReaderOrTerminalGoes(t *testing.T) {
	t.Parallel()
	binary, err := build()
	testutil.Must(t, err)
	for name, script := range map[string]string{
		"reader":   `"$0" demo --for 10m | head -n 1`,
		"terminal": `exec "$0" demo --for 10m`,
	} {
		dir := t.TempDir()
		p := program.Start(t, exec.Command("env", "TMPDIR="+dir, "sh", "-c", script, binary))
		p.Await(t, p.Out, "entered")
		if name == "terminal" {
			p.Signal(t, syscall.SIGHUP)
		}
		p.End(t)
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("without its %s: got %v and error %v, want no files", name, left, err)
		}
	}
}
