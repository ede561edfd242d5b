//go:build sdks

package sdks

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/ushertest"
)

// accountRecipe returns the recipe's block of code in a language.
func accountRecipe(t *testing.T, language string) string {
	t.Helper()
	return recipe(t, "Three people of an account active this week", language)
}

// recipe returns the first code block in a language below a title of docs/reference/recipes.md.
func recipe(t *testing.T, title, language string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/recipes.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## "+title+"\n")
	_, rest, _ := strings.Cut(section, "```"+language+"\n")
	code, _, found := strings.Cut(rest, "```")
	if !found {
		t.Fatalf("got no %s block in the recipe, want one", language)
	}
	return code
}

// serveGateway serves a gateway of the installation, and returns its URL and the text of the new key.
func serveGateway(t *testing.T, i *ushertest.Installation, key *bus.WriteKey) (g *gateway.Gateway, url, sent string) {
	t.Helper()
	sent, err := i.Node.Conn().WriteKeys().Create(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := gateway.NewStoredKeys(i.Node.Conn())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(keys.Close)
	if g, err = gateway.New(gateway.Config{Log: i.Node.Conn(), Keys: keys}); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(g)
	t.Cleanup(server.Close)
	return g, server.URL, sent
}

func TestAccountRecipeCountsBrowserEventsOrDoctorWarns(t *testing.T) {
	for name, c := range map[string]struct{ sdk, setup, warning string }{
		"Jitsu":                          {sdk: "jitsu"},
		"Segment":                        {sdk: "segment", setup: accountRecipe(t, "js")},
		"Segment without the middleware": {sdk: "segment", warning: "3 of 3"},
	} {
		t.Run(name, func(t *testing.T) {
			i := ushertest.Start(t)
			i.Apply(accountRecipe(t, "yaml"))
			_, url, key := serveGateway(t, i, &bus.WriteKey{Name: "app", Public: true})
			cmd := exec.Command("node", "testdata/account.cjs", url, key, c.sdk, c.setup)
			cmd.Env = []string{"NODE_PATH=../../bin/events/node_modules"}
			if sdk := program.Start(t, cmd); sdk.End(t) != 0 {
				t.Fatalf("the page failed:\n%s%s", sdk.Out, sdk.Err)
			}
			var warning string
			for _, f := range bus.Examine(t.Context(), bus.Config{URL: i.URL}) {
				if f.About == "entity:account" && f.Severity == bus.Warning {
					warning, _, _ = strings.Cut(f.Found, " events")
				}
			}
			if warning != c.warning {
				t.Fatalf("events without an id: got %q, want %q", warning, c.warning)
			}
			if c.warning == "" {
				i.Await(usher.Entered, "active-team", "account:acme")
			}
		})
	}
}
