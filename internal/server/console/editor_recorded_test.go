package console_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/server/console"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestRecordedFindingCarriesTheEditedDraft(t *testing.T) {
	t.Parallel()
	n := startInstallation(t)
	anonymous := serveConsole(t, console.Config{Node: n})
	reader := anonymous.withToken(t, auth.Read)
	sdk, err := usher.Connect(n.URL())
	testutil.Must(t, err)
	t.Cleanup(sdk.Close)
	for _, class := range []string{"business", "BUSINESS"} {
		testutil.Must(t, sdk.Publish(t.Context(), usher.Event{UserID: "ann", Event: "Searched", Properties: map[string]any{"class": class}}))
	}
	type finding struct {
		Problem string
		Edit    struct{ Label, History, YAML string }
	}
	check := func(draft string) []finding {
		var got struct{ Findings []finding }
		testutil.Must(t, json.Unmarshal([]byte(reader.send(t, "POST /console/recorded", draft).text(t)), &got))
		return got.Findings
	}
	const draft = `{audience: %s, when: {event: Searched, where: {class: business}, within: 1d}}`
	for key, history := range map[string]string{"new": "", "buyers": "the edit loses no history"} {
		got := check(fmt.Sprintf(draft, key))
		if len(got) != 1 || got[0].Problem != `class misses 1 of 2 values, such as "BUSINESS"` || got[0].Edit.History != history {
			t.Fatalf("%s: got %+v, want the spelling, and the history %q", key, got, history)
		}
		if edited := got[0].Edit.YAML; !strings.Contains(edited, "ci: true") || len(check(edited)) > 0 {
			t.Errorf("%s: got %s, want a draft that ignores case and has no finding", key, edited)
		}
	}
	if got := check("audience: ["); len(got) > 0 {
		t.Errorf("an invalid draft: got %+v, want nothing", got)
	}
	if got := anonymous.withToken(t, auth.Lookup).send(t, "POST /console/recorded", fmt.Sprintf(draft, "new")).text(t); strings.Contains(got, "BUSINESS") {
		t.Errorf("a token that cannot read events: got %s, want no value", got)
	}
}
