package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/cluster/recorded"
)

// TestConsolePreview: the console's preview agrees with apply's, condition by condition, and reports its
// progress.
func TestConsolePreview(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	mustRun(t, "apply", write(t, "viewers.yaml", viewers(2)), "--nats", i.url)
	for person := range 9 {
		for range person%3 + 1 { // one, two or three looks
			mustRun(t, "publish", fmt.Sprintf("u_%d", person), `{"event": "Product Viewed"}`, "--nats", i.url)
		}
	}
	mustRun(t, "publish", "u_0", `{"event": "Order Completed"}`, "--nats", i.url)
	draft := `audience: viewers
when:
  all:
    - {event: Product Viewed, count: 3}
    - none: [{event: Order Completed, within: lifetime}]
`
	got := forecastsOf(t, i.http, draft)
	last := got[len(got)-1]
	moves, people := last.Audiences["viewers"], last.People
	if moves == nil || *moves != (recorded.Moves{Members: 6, Leave: 3}) || len(people) != 3 || people[0].Enters {
		t.Errorf("three looks: %+v, %+v; want that three of six leave", moves, people)
	}
	if want := "[3 3 8 1]"; fmt.Sprint(last.Conditions) != want {
		t.Errorf("conditions are true of %v, want %s", last.Conditions, want)
	}
	if len(got) != 2 || got[0].Done != 1 || last.Done != last.Of {
		t.Errorf("told %+v, want each of two partitions", got)
	}
	_, said := mustRun(t, "apply", write(t, "draft.yaml", draft), "--nats", i.url, "--dry-run")
	if want := "viewers: 6 members; 0 enter, 3 leave"; !strings.Contains(said, want) {
		t.Errorf("apply says\n%s\nwant %s", said, want)
	}
}

// TestCommentsAreKept: the console shows an audience as its file had it.
func TestCommentsAreKept(t *testing.T) {
	t.Parallel()
	i := serveForTest(t)
	second := "audience: second\nwhen: {event: Y} # why\n"
	mustRun(t, "apply", write(t, "two.yaml", buyersText+"---\n"+second), "--nats", i.url)
	response, err := http.Get(i.http + "/console/definition?key=second")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	var got struct{ YAML string }
	if err := json.NewDecoder(response.Body).Decode(&got); err != nil || got.YAML != second {
		t.Errorf("got %q, %v; want %q", got.YAML, err, second)
	}
}

// forecastsOf asks over HTTP, as the console does, for one partition after the other.
func forecastsOf(t *testing.T, url, draft string) (all []recorded.Forecast) {
	t.Helper()
	sum := &recorded.Forecast{}
	for p := 0; p == 0 || p < sum.Of; p++ {
		body, err := json.Marshal(map[string]any{"definitions": draft, "partition": p})
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.Post(url+"/v1/preview", "application/json", bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		var f recorded.Forecast
		err = json.NewDecoder(response.Body).Decode(&f)
		if _ = response.Body.Close(); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("got %d, %v", response.StatusCode, err)
		}
		sum.Add(&f)
		all = append(all, *sum)
	}
	return all
}
