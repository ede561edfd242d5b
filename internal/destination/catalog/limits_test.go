package catalog_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules/audience"
)

func channelWith(name, address, fields string) string {
	return fmt.Sprintf(`{"channel": %q, "url": "https://receiver.invalid/", "consent": "none", "address": {%s}, "map": {%s}}`+"\n", name, address, fields)
}

func path(names int) string { return strings.Repeat("a.", names-1) + "a" }

func TestOversizedResourcesAreRefusedBeforeTheyAreCompiled(t *testing.T) {
	t.Parallel()
	kinds := control.Kinds{catalog.Resource(), catalog.ChannelResource()}
	for i := range kinds {
		kinds[i].Parse = func(string, []byte) (control.Spec, error) {
			t.Error("a resource was compiled")
			return control.Spec{JSON: []byte("{}")}, nil
		}
	}
	const email = `"trait": "email"`
	var channels strings.Builder
	for i := range control.ResourcesMax + 1 {
		channels.WriteString(channelWith(fmt.Sprint("c", i), email, ""))
	}
	aliases := func(bytes, n int) string {
		return "---\ndestination: d\nmap: {a: &a " + strings.Repeat("x", bytes) + ", b: [" + strings.Repeat("*a, ", n) + "]}\n"
	}
	for want, text := range map[string]string{
		"address.field has 29999 bytes":      channelWith("c", email+`, "field": "`+path(15_000)+`"`, ""),
		"address.field has 101 levels":       channelWith("c", email+`, "field": "`+path(101)+`"`, ""),
		"address.trait has 513 bytes":        channelWith("c", `"trait": "`+strings.Repeat("a", 513)+`"`, ""),
		"too many resources of kind channel": channels.String(),
		"1000 of each kind":                  strings.Repeat("- {channel: c}\n", 20_000),
		"too many resources: the":            strings.Repeat("- {url: u, channel: c}\n", 2001),
		"the limit is 65536":                 channelWith("c", email, `"a": "`+strings.Repeat("x", 70_000)+`"`),
		"map: a: the expression has 20 maps": `{destination: d, map: {a: {formula: "[1]` + strings.Repeat(".map(x, {x: x})", 10) + ` + [1]` + strings.Repeat(".map(x, {x: x})", 10) + `"}}}`,
		"far larger than the limit":          aliases(30_000, 100),
		"expand to far more than its size":   strings.Repeat(aliases(500, 100), 400),
	} {
		if _, err := kinds.Parse(map[string][]byte{"f": []byte(text)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %.300v, want an error with %q", err, want)
		}
	}
}

func TestStoredChannelBeyondALimitLoadsWithAWarning(t *testing.T) {
	t.Parallel()
	for names, want := range map[int]int{100: 0, 15_000: 1} {
		spec, err := catalog.ChannelResource().Parse("f", []byte(channelWith("c", `"trait": "email", "field": "`+path(names)+`"`, "")))
		if err != nil || len(spec.Warnings) != want {
			t.Errorf("%d levels: got %.300v and %d warnings, want no error and %d", names, err, len(spec.Warnings), want)
		}
	}
}

func TestStoredResourcesBeyondALimitApplyWithAWarning(t *testing.T) {
	t.Parallel()
	deep := `{formula: "` + strings.Repeat("[", 33) + "1" + strings.Repeat("]", 33) + `"}`
	text := "audience: cart\nwhen: {event: Added}\n---\n" +
		"destination: hook\naudience: cart\nurl: https://receiver.invalid/\nmap: {a: [" + deep + "]}\n---\n" +
		channelWith("mail", `"trait": "email", "field": "`+path(101)+`"`, "")
	conn := testserver.Start(t, embedded.Config{Partitions: 1}).Connect()
	_, err := conn.Install(t.Context(), bus.Installation{Partitions: 1})
	testutil.Must(t, err)
	svc := control.New(conn, control.Config{Kinds: control.Kinds{catalog.Resource(), catalog.ChannelResource()}})
	apply := func(kinds control.Kinds, text string) (*control.Plan, error) {
		documents, err := kinds.ParseChange(map[string][]byte{"f": []byte(text)})
		testutil.Must(t, err)
		return svc.Apply(t.Context(), control.Actor{Name: "test"}, &control.Request{Documents: documents, Prune: true})
	}
	unlimited := control.Kinds{catalog.Resource(), catalog.ChannelResource()}
	for i := range unlimited {
		unlimited[i].Limit = nil
	}
	_, err = apply(unlimited, text)
	testutil.Must(t, err)

	plan, err := apply(svc.Kinds(), text)
	testutil.Must(t, err)
	if len(plan.Resources) != 2 || len(plan.Changes()) != 0 {
		t.Errorf("got the resources %v and the changes %v, want two unchanged resources", plan.Resources, plan.Changes())
	}
	warnings := plan.Documents.Warnings(audience.SessionIdle).Error()
	for _, want := range []string{"33 levels deep", "101 levels"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("got the warnings %q, want %q", warnings, want)
		}
	}
	for _, edit := range []struct{ from, to, want string }{
		{"[1]", "[2]", "33 levels deep"},
		{deep, deep + ", " + deep, "33 levels deep"},
		{"hook", "copy", "33 levels deep"},
		{path(101), path(102), "102 levels"},
	} {
		if _, err := apply(svc.Kinds(), strings.Replace(text, edit.from, edit.to, 1)); err == nil || !strings.Contains(err.Error(), edit.want) {
			t.Errorf("with %.40q: got %v, want an error with %q", edit.to, err, edit.want)
		}
	}
}
