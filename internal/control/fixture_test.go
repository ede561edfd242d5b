package control

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	buyers = "audience: buyers\nwhen: {event: Order Completed}\n"
	carts  = "audience: carts\nwhen: {event: Product Added}\n"
)

func ann() Actor { return Actor{Name: "ann", Kind: "user", Via: ViaCLI} }

// hookKind is a kind with the keys audience and url. It refuses the URL "bad".
func hookKind() Kind {
	return Kind{Name: "hook", Parse: func(file string, src []byte) (Spec, error) {
		var hook struct {
			Hook     string                 `json:"hook"`
			Audience membership.AudienceKey `json:"audience"`
			URL      string                 `json:"url"`
			ID       json.Number            `json:"id,omitempty"`
		}
		if before, _, found := bytes.Cut(src, []byte(`"bad"`)); found {
			return Spec{}, audience.Diagnostics{{Place: audience.Place{File: file, Line: bytes.Count(before, []byte("\n")) + 1, Column: 2}, Message: "bad URL"}}
		}
		if err := json.Unmarshal(src, &hook); err != nil {
			return Spec{}, err
		}
		data, err := json.Marshal(hook)
		return Spec{JSON: data, Audiences: []membership.AudienceKey{hook.Audience}}, err
	}}
}

func hook(name, url string) string {
	return fmt.Sprintf("hook: %s\naudience: buyers\nurl: %s\n", name, url)
}

// fixture is an installation without a node.
type fixture struct {
	*Service
	t *testing.T
}

func connect(t *testing.T) *bus.Conn {
	t.Helper()
	server, err := embedded.Start(embedded.Config{Data: t.TempDir(), Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Shutdown() })
	conn, err := bus.Connect(t.Context(), bus.Config{InProcess: server.InProcess()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn
}

func install(t *testing.T) *fixture {
	t.Helper()
	conn := connect(t)
	if _, err := conn.Install(t.Context(), bus.Installation{Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	return &fixture{New(conn, Config{Kinds: Kinds{hookKind()}}), t}
}

func (f *fixture) request(documents ...string) *Request {
	f.t.Helper()
	parsed, err := f.kinds.Parse(map[string][]byte{"a.yaml": []byte(strings.Join(documents, "---\n"))})
	testutil.Must(f.t, err)
	return &Request{Documents: parsed}
}

// expect applies a request and compares its items, each as "NAME CHANGE VERSION".
func (f *fixture) expect(r *Request, want ...string) {
	f.t.Helper()
	plan, err := f.Apply(f.t.Context(), ann(), r)
	testutil.Must(f.t, err)
	if got := describe(plan.Items()); !slices.Equal(got, want) {
		f.t.Errorf("got %q, want %q", got, want)
	}
}

func (f *fixture) refused(r *Request, want Code) {
	f.t.Helper()
	if _, err := f.Apply(f.t.Context(), ann(), r); CodeOf(err) != want {
		f.t.Errorf("got %v with code %q, want %q", err, CodeOf(err), want)
	}
}

func describe(items []Item) (out []string) {
	for _, item := range items {
		out = append(out, fmt.Sprintf("%s %s %d", item.Ref(), item.Change, item.Version))
	}
	return out
}

// records returns the audit log, oldest first.
func (f *fixture) records() []AuditRecord {
	f.t.Helper()
	page, err := f.Audit(f.t.Context(), &AuditQuery{Limit: AuditPageMax})
	testutil.Must(f.t, err)
	slices.Reverse(page.Records)
	return page.Records
}

func (f *fixture) expectActions(want ...string) {
	f.t.Helper()
	var got []string
	for _, r := range f.records() {
		if got = append(got, r.Action); r.Unconfirmed {
			got[len(got)-1] += "?"
		}
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("the audit log has %q, want %q", got, want)
	}
}
