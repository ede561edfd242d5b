package dryrun_test

import (
	"os"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/actors/session"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// TestPage runs every example of the pages about definitions. Each must have tests, pass them and raise no
// warning.
func TestPage(t *testing.T) {
	runPage(t, "audiences.md", 5)
	runPage(t, "identity.md", 1)
	runPage(t, "reference/language.md", 60)
	runPage(t, "reference/measurement.md", 1)
	runPage(t, "reference/recipes.md", 20)
}

func runPage(t *testing.T, name string, examplesMin int) {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	heading, before, examples := "", "", 0
	for i, part := range strings.Split(string(text), "```") {
		if i%2 == 0 {
			before = part
			if at := strings.LastIndex(part, "\n#"); at >= 0 {
				heading, _, _ = strings.Cut(strings.TrimLeft(part[at:], "\n# "), "\n")
			}
			continue
		}
		source, yaml := strings.CutPrefix(part, "yaml\n")
		if !yaml {
			continue
		}
		examples++
		if strings.Contains(before, "recipes.md#abandoned-checkout)") && !strings.HasPrefix(source, "audience:") {
			source = abandonedCheckout(t) + source
		}
		t.Run(heading, func(t *testing.T) { runExample(t, source) })
	}
	if examples < examplesMin {
		t.Errorf("got %d examples: the page is not read well", examples)
	}
}

// abandonedCheckout returns the recipe that other pages extend, without its tests.
func abandonedCheckout(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../docs/reference/recipes.md")
	if err != nil {
		t.Fatal(err)
	}
	const first = "audience: abandoned-checkout\n"
	_, recipe, _ := strings.Cut(string(text), first)
	recipe, _, _ = strings.Cut(recipe, "tests:")
	return first + recipe
}

func runExample(t *testing.T, source string) {
	defs, err := rules.Parse("my.yaml", []byte(source))
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range rules.Judge(defs, audience.SessionIdle) {
		if !d.Note {
			t.Errorf("doubtful: %s", d)
		}
	}
	if runBlocks(t, defs) == 0 {
		t.Error("the example has no tests")
	}
}

// TestSituations runs the tests of testdata/situations.yaml.
func TestSituations(t *testing.T) {
	text, err := os.ReadFile("testdata/situations.yaml")
	if err != nil {
		t.Fatal(err)
	}
	defs, err := rules.Parse("situations.yaml", text)
	if err != nil {
		t.Fatal(err)
	}
	if tests := runBlocks(t, defs); tests < 140 {
		t.Errorf("got %d tests: the file is not read well", tests)
	}
}

func TestSalesAndQuietHours(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/timing.yaml")
	if err != nil {
		t.Fatal(err)
	}
	defs, err := rules.Parse("timing.yaml", text)
	if err != nil {
		t.Fatal(err)
	}
	if runBlocks(t, defs) == 0 {
		t.Error("the file has no tests")
	}
}

// runBlocks runs the definitions' test blocks, and returns their number.
func runBlocks(t *testing.T, defs []*audience.Definition) (tests int) {
	t.Helper()
	versioned := make([]audience.Versioned, len(defs))
	for i, d := range defs {
		versioned[i] = audience.Versioned{Definition: d, Version: 1}
	}
	set, err := rules.Compile(1, versioned)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range defs {
		for i := range d.Tests {
			tests++
			out, err := dryrun.Check(set, d.Audience, &d.Tests[i], session.Config{})
			if err != nil {
				t.Fatalf("%s: %v", d.Tests[i].Name, err)
			}
			if !out.Passed() {
				t.Errorf("%s: %s: got %s, want %s; wrong value: %v", d.Audience, d.Tests[i].Name, happened(out), expected(out), out.Wrong)
			}
		}
	}
	return tests
}

func happened(out *dryrun.Outcome) string {
	var all []string
	for _, m := range out.Moments {
		if m.Transition != nil {
			all = append(all, m.At.String()+" "+m.Transition.Kind.String())
		}
	}
	return strings.Join(all, ", ")
}

func expected(out *dryrun.Outcome) string {
	var all []string
	for _, e := range out.Expected {
		word := " exited"
		if e.Entered {
			word = " entered"
		}
		all = append(all, e.At.String()+word)
	}
	return strings.Join(all, ", ")
}
