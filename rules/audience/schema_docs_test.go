package audience

import (
	"encoding/json"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestEveryKeywordIsDocumented compares the language reference with the schema. TestPage in actors/dryrun runs the
// examples.
func TestEveryKeywordIsDocumented(t *testing.T) {
	t.Parallel()
	page := referencePage(t, "language.md")
	inRules, inTests := exampleKeys(t, page)
	for root, used := range map[string]map[string]bool{"definition": inRules, "test": inTests} {
		for _, keyword := range schemaKeywords(t, root) {
			if !used[keyword] {
				t.Errorf("language.md has no example of the %s keyword %q", root, keyword)
			}
			if !namesKeyword(page, keyword) {
				t.Errorf("language.md does not explain the %s keyword %q", root, keyword)
			}
		}
	}
}

func TestEveryConditionAndOperatorHasAHeading(t *testing.T) {
	t.Parallel()
	headings := regexp.MustCompile(`(?m)^### .*`).FindAllString(referencePage(t, "language.md"), -1)
	for name := range schemaParts(t) {
		kind, keyword, _ := strings.Cut(name, "_")
		if kind != "when" && kind != "value" {
			continue
		}
		if !namesKeyword(strings.Join(headings, "\n"), keyword) {
			t.Errorf("language.md has no heading for %q", keyword)
		}
	}
}

// Destinations, channels and syncs have no test blocks, and their own pages.
func TestEveryResourceFieldIsDocumented(t *testing.T) {
	t.Parallel()
	pages := map[string]string{"destination": "destinations.md", "channel": "channels.md", "sync": "sources.md"}
	for root, name := range pages {
		page := referencePage(t, name)
		for _, field := range schemaKeywords(t, root) {
			if !namesKeyword(page, field) {
				t.Errorf("%s does not explain the %s field %q", name, root, field)
			}
		}
	}
}

func referencePage(t *testing.T, name string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// namesKeyword reports whether a text has the keyword in inline code, outside its code blocks.
func namesKeyword(text, keyword string) bool {
	for i, part := range strings.Split(text, "```") {
		if i%2 == 1 {
			continue
		}
		for j, span := range strings.Split(part, "`") {
			words := strings.FieldsFunc(span, func(r rune) bool { return strings.ContainsRune(" .,:{}", r) })
			if j%2 == 1 && slices.Contains(words, keyword) {
				return true
			}
		}
	}
	return false
}

// exampleKeys returns the keys of a page's YAML examples, outside and inside their test blocks.
func exampleKeys(t *testing.T, page string) (inRules, inTests map[string]bool) {
	t.Helper()
	inRules, inTests = map[string]bool{}, map[string]bool{}
	var visit func(value any, keys map[string]bool)
	visit = func(value any, keys map[string]bool) {
		eachMember(value, func(key string, member any) {
			keys[key] = true
			switch key {
			case "tests":
				visit(member, inTests)
			case "properties", "traits", "context", "data", "attributes": // their keys are no keywords
			default:
				visit(member, keys)
			}
		})
	}
	schema := schemaForTest(t)
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(page, -1) {
		p := &parser{file: "language.md", src: block[1]}
		for document := range p.documents() {
			if err := schema.Validate(document.plain()); err != nil {
				t.Errorf("the schema refuses this example: %v\n%s", err, block[1])
			}
			visit(document.plain(), inRules)
		}
	}
	return inRules, inTests
}

// schemaParts returns the schema's named parts, to which $ref refers.
func schemaParts(t *testing.T) map[string]any {
	t.Helper()
	var schema struct {
		Definitions map[string]any `json:"definitions"`
	}
	if err := json.Unmarshal(Schema(), &schema); err != nil {
		t.Fatal(err)
	}
	return schema.Definitions
}

// schemaKeywords returns the keys that a part of the schema allows at any depth. It does not follow references to
// test blocks, or to hours, whose keys are those of a time condition.
func schemaKeywords(t *testing.T, root string) []string {
	t.Helper()
	parts := schemaParts(t)
	keywords := map[string]bool{}
	visited := map[string]bool{"test": true, "hours": true}
	var visit func(key string, member any)
	visit = func(key string, member any) {
		switch key {
		case "properties":
			eachMember(member, func(keyword string, property any) {
				keywords[keyword] = true
				eachMember(property, visit)
			})
		case "$ref":
			reference, _ := member.(string)
			if name := path.Base(reference); !visited[name] {
				visited[name] = true
				eachMember(parts[name], visit)
			}
		default:
			eachMember(member, visit)
		}
	}
	eachMember(parts[root], visit)
	if len(keywords) == 0 {
		t.Fatalf("got no keywords for the schema's part %q", root)
	}
	return slices.Sorted(maps.Keys(keywords))
}

// eachMember visits the members of an object, or of the objects in a list.
func eachMember(value any, visit func(key string, member any)) {
	switch value := value.(type) {
	case map[string]any:
		for key, member := range value {
			visit(key, member)
		}
	case []any:
		for _, item := range value {
			eachMember(item, visit)
		}
	}
}
