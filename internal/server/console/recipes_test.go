package console

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/rules"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the recipes")

// TestRecipes: the console's templates are the recipes of the documentation.
func TestRecipes(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/recipes.md")
	if err != nil {
		t.Fatal(err)
	}
	type scoped struct {
		recipe
		Entity string `json:"entity,omitempty"` // an owned entity, which a launch declares
	}
	var want []scoped
	for _, part := range strings.Split(string(page), "\n## ")[1:] {
		name, rest, _ := strings.Cut(part, "\n")
		_, rest, _ = strings.Cut(rest, "```yaml\n")
		text, _, _ := strings.Cut(rest, "```")
		text, _, _ = strings.Cut(text, "tests:\n")
		entity := ""
		if first, others, _ := strings.Cut(text, "---\n"); strings.Contains(first, "\nowned: true\n") {
			entity, text = first, others
		}
		if strings.Contains(text, "\n---\n") {
			continue // the page changes one audience at a time
		}
		text = strings.Replace(text, "\n", "\nname: "+name+"\n", 1)
		if defs, err := rules.Parse(name, []byte(text)); err != nil || len(defs) != 1 || defs[0].Name != name {
			t.Errorf("%s: %v\n%s", name, err, text)
		}
		want = append(want, scoped{recipe{name, text}, entity})
	}
	var written bytes.Buffer
	e := json.NewEncoder(&written)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if err := e.Encode(want); err != nil {
		t.Fatal(err)
	}
	if *rewrite {
		if err := os.WriteFile("recipes.json", written.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if len(want) < 10 || !*rewrite && !bytes.Equal(written.Bytes(), recipes) {
		t.Errorf("%d recipes, and recipes.json is not what docs/reference/recipes.md says: go test ./internal/server/console -run Recipes -rewrite", len(want))
	}
}
