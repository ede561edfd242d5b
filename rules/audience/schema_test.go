package audience

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"pgregory.net/rapid"
)

const schemaFile = "audience.schema.json"

// TestSchemaFile compares the committed schema with the generated one.
func TestSchemaFile(t *testing.T) {
	if *rewrite {
		if err := os.WriteFile(schemaFile, Schema(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	committed, err := os.ReadFile(schemaFile)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(committed, Schema()) {
		t.Errorf("%s is not what Schema returns: go test ./rules -run TestSchemaFile -rewrite", schemaFile)
	}
}

// schemaForTest compiles the schema, which also checks it against its draft's metaschema.
func schemaForTest(t testing.TB) *jsonschema.Schema {
	t.Helper()
	root, err := jsonschema.UnmarshalJSON(bytes.NewReader(Schema()))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource(schemaFile, root); err != nil {
		t.Fatal(err)
	}
	compiled, err := compiler.Compile(schemaFile)
	if err != nil {
		t.Fatal(err)
	}
	return compiled
}

// fits validates the documents of a source against the schema, and returns the errors.
func fits(compiled *jsonschema.Schema, file, source string) string {
	p := &parser{file: file, src: source}
	for document := range p.documents() {
		if err := compiled.Validate(document.plain()); err != nil {
			return err.Error()
		}
	}
	return ""
}

// TestSchemaTakesWhatParseTakes validates every sample in the repository, and the parser's scripts, against
// the schema.
func TestSchemaTakesWhatParseTakes(t *testing.T) {
	compiled := schemaForTest(t)
	var samples []string
	for _, pattern := range []string{"../../internal/ops/demo/audiences/*.yaml", "../../internal/ops/workload/*.yaml", "../../e2e/bench/*.yaml"} {
		found, err := filepath.Glob(pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("%s: %d files, %v", pattern, len(found), err)
		}
		samples = append(samples, found...)
	}
	for _, file := range samples {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if wrong := fits(compiled, file, string(source)); wrong != "" {
			t.Errorf("%s: %s", file, wrong)
		}
	}
	if wrong := fits(compiled, "SPEC.md", specBlock(t, "yaml")); wrong != "" {
		t.Errorf("SPEC.md: %s", wrong)
	}
	taken, refused, both := 0, 0, 0
	for _, c := range parseScriptCases(t) {
		_, err := Parse(c.file, []byte(c.source))
		wrong := fits(compiled, c.file, c.source)
		switch {
		case err == nil && wrong != "":
			t.Errorf("%s is taken by Parse, and not by the schema: %s", c.title, wrong)
		case err == nil:
			taken++
		case wrong != "":
			both++
			refused++
		default:
			refused++
		}
	}
	t.Logf("of %d cases that Parse refuses the schema refuses %d; %d are taken by both", refused, both, taken)
	if taken < 10 || both*2 < refused {
		t.Errorf("the schema refuses %d of %d refused documents, and %d were taken: too few", both, refused, taken)
	}
}

type parseScriptCase struct{ title, file, source string }

func parseScriptCases(t *testing.T) []parseScriptCase {
	t.Helper()
	files, err := filepath.Glob("testdata/parse/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	var cases []parseScriptCase
	for _, file := range files {
		script, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range strings.Split("\n"+string(script), "\n=== ")[1:] {
			title, rest, _ := strings.Cut(text, "\n")
			source, _, _ := strings.Cut("\n"+rest, "\n=>\n")
			name, _, _ := strings.Cut(title, ":")
			cases = append(cases, parseScriptCase{title, name, strings.TrimPrefix(source, "\n")})
		}
	}
	return cases
}

// TestSchemaTakesEveryDefinition draws definitions over the whole language.
func TestSchemaTakesEveryDefinition(t *testing.T) {
	compiled := schemaForTest(t)
	rapid.Check(t, func(t *rapid.T) {
		text := randomDefinition(t).Canonical()
		if _, err := Parse("a.json", text); err != nil {
			return
		}
		if wrong := fits(compiled, "a.json", string(text)); wrong != "" {
			t.Fatalf("%s: %s", text, wrong)
		}
	})
}

func TestSchemaRefuses(t *testing.T) {
	compiled := schemaForTest(t)
	for _, source := range []string{
		"audience: a", "when: {event: A}", "audience: A B\nwhen: {event: A}", "audience: a\nwhen: {event: A}\nlingr: 3s",
		"audience: a\nwhen: {}", "audience: a\nwhen: {evnt: A}", "audience: a\nwhen: {event: A, trait: b, eq: 1}",
		"audience: a\nwhen: {all: []}", "audience: a\nwhen: {event: A, within: soon}", "audience: a\nwhen: {event: A, count: {gte: 1.5}}",
		"audience: a\nwhen: {event: A, count: {contains: x}}", "audience: a\nwhen: {session: colour, eq: red}",
		"audience: a\nwhen: {session: events, contains: x}", "audience: a\nwhen: {sum: price, gte: 3}",
		"audience: a\nwhen: {trait: x, exists: maybe}", "audience: a\nwhen: {event: A, where: {b: {ref: view.b}}}",
		"audience: a\nwhen: {sequence: [{event: A}, {absent: B}]}", "audience: a\nwhen: {time: {tz: UTC}}",
		"audience: a\nwhen: {event: A}\nstatus: asleep", "audience: a\nwhen: {event: A}\ntests: [{timeline: [{at: 0s, track: A}]}]",
		"audience: a\nwhen: {event: A}\ntests: [{timeline: [], expect: [{at: 0s}]}]", "- 3", "audience: a\nwhen: {bucket: {percent: 101}}",
	} {
		if _, err := Parse("a.yaml", []byte(source)); err == nil {
			t.Errorf("Parse takes %q", source)
		}
		if fits(compiled, "a.yaml", source) == "" {
			t.Errorf("the schema takes %q", source)
		}
	}
}

// TestSchemaDescribesEveryWord expects a description for each keyword that an editor can offer.
func TestSchemaDescribesEveryWord(t *testing.T) {
	for _, k := range kinds() {
		for _, w := range k.words {
			if w.description == "" {
				t.Errorf("no description of condition %s", w.word)
			}
		}
	}
	for _, word := range definitionKeys() {
		if definitionDescriptions()[word] == "" {
			t.Errorf("no description of %s", word)
		}
	}
	for _, word := range (operandScope{steps: &stepNames{}}).words() {
		if operatorDescriptions()[word] == "" {
			t.Errorf("no description of operator %s", word)
		}
	}
}
