package session_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestSpecIndex compares testdata/spec/index with SPEC.md by clause id, so
// rewording a clause does not fail it. Every clause names at least one case,
// script or test that exists, and every case belongs to a clause.
func TestSpecIndex(t *testing.T) {
	clauses, index, known := readClauses(t), readIndex(t), newEvidence(t)
	for id, line := range clauses {
		if len(index[id]) == 0 {
			t.Errorf("SPEC.md:%d: the index lists no test for clause %s", line, id)
		}
	}
	references := 0
	for id, evidence := range index {
		if clauses[id] == 0 {
			t.Errorf("the index lists clause %s, which is not in SPEC.md", id)
		}
		for _, e := range evidence {
			references++
			if why := known.find(e); why != "" {
				t.Errorf("%s: %s: %s", id, e, why)
			}
		}
	}
	for name, used := range known.cases {
		if !used {
			t.Errorf("the case %q is listed under no clause", name)
		}
	}
	t.Logf("%d clauses, %d references, %d cases", len(clauses), references, len(known.cases))
}

// readClauses returns the line of each clause of SPEC.md, by id.
func readClauses(t *testing.T) map[string]int {
	text, err := os.ReadFile("../../rules/SPEC.md")
	if err != nil {
		t.Fatal(err)
	}
	clauses := make(map[string]int)
	for _, block := range splitSpec(string(text)) {
		if len(block.ids) == 0 {
			t.Errorf("SPEC.md:%d: no clause id: end the block with <!-- ID -->, or <!-- %s --> if it states no rule", block.line, introID)
		}
		for _, id := range block.ids {
			if id == introID {
				continue
			}
			if first := clauses[id]; first != 0 {
				t.Errorf("SPEC.md:%d: clause id %s is already used at line %d", block.line, id, first)
			}
			clauses[id] = block.line
		}
	}
	return clauses
}

// readIndex returns the references of each clause, by id.
func readIndex(t *testing.T) map[string][]string {
	text, err := os.ReadFile("testdata/spec/index")
	if err != nil {
		t.Fatal(err)
	}
	index, id := make(map[string][]string), ""
	for line := range strings.SplitSeq(string(text), "\n") {
		if next, is := strings.CutPrefix(line, "- "); is {
			id = next
		} else if evidence, is := strings.CutPrefix(line, "  "); is {
			index[id] = append(index[id], evidence)
		}
	}
	return index
}

// evidence holds the cases, scripts and tests to which the index may refer.
type evidence struct {
	cases map[string]bool // used, by "FILE: NAME"
	files map[string]string
}

func newEvidence(t *testing.T) *evidence {
	v := &evidence{cases: make(map[string]bool), files: make(map[string]string)}
	for _, file := range caseFiles(t) {
		for _, c := range readCases(t, file) {
			v.cases[c.file+": "+c.name] = false
		}
	}
	return v
}

// find returns why a reference is invalid, or nothing if it is valid.
func (v *evidence) find(e string) string {
	kind, what, _ := strings.Cut(e, " ")
	switch kind {
	case "case":
		if _, known := v.cases[what]; !known {
			return "there is no such case"
		}
		v.cases[what] = true
		return ""
	case "script":
		return v.holds("testdata/"+what+".txt", "-- want --")
	case "dryrun":
		return v.holds("../dryrun/testdata/"+what+".txt", "-- want --")
	case "parse":
		file, name, _ := strings.Cut(what, ": ")
		return v.holds("../../rules/audience/testdata/parse/"+file+".txt", ": "+name+"\n")
	case "test":
		folder, name, _ := strings.Cut(what, " ")
		return v.tests(filepath.Join("..", "..", folder), name)
	}
	return "there is no such kind of evidence"
}

func (v *evidence) holds(file, text string) string {
	body, read := v.files[file]
	if !read {
		all, err := os.ReadFile(file)
		if err != nil {
			return err.Error()
		}
		body = string(all)
		v.files[file] = body
	}
	if !strings.Contains(body, text) {
		return fmt.Sprintf("%s does not have %q", file, text)
	}
	return ""
}

// tests looks for a test function in a package.
func (v *evidence) tests(folder, name string) string {
	files, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	if err != nil {
		return err.Error()
	}
	for _, file := range files {
		if v.holds(file, "func "+name+"(t *testing.T)") == "" {
			return ""
		}
	}
	return "there is no such test"
}

// introID marks a block of SPEC.md that states no rule. It may repeat.
const introID = "intro"

// specBlock is a paragraph, list item or table of SPEC.md.
type specBlock struct {
	line int      // of its first line, from 1
	ids  []string // from comments such as <!-- value.date -->
}

// splitSpec returns the blocks of SPEC.md. Headings and fenced code are not blocks.
func splitSpec(text string) []specBlock {
	comment := regexp.MustCompile(`<!-- ([a-z0-9.-]+) -->`)
	var blocks []specBlock
	fenced, open := false, false
	for i, line := range strings.Split(text, "\n") {
		fence := strings.HasPrefix(strings.TrimSpace(line), "```")
		if fence {
			fenced = !fenced
		}
		if fence || fenced || strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
			open = false
			continue
		}
		if !open || strings.HasPrefix(line, "* ") {
			blocks, open = append(blocks, specBlock{line: i + 1}), true
		}
		last := &blocks[len(blocks)-1]
		for _, m := range comment.FindAllStringSubmatch(line, -1) {
			last.ids = append(last.ids, m[1])
		}
	}
	return blocks
}

func TestSplitSpec(t *testing.T) {
	const text = "# Title\n\nOne\ntwo. <!-- a -->\n\n* Item <!-- b.c --> <!-- d -->\n* No id\n\n" +
		"```\n<!-- code -->\n```\n\n| x |\n|---|\n<!-- e -->\n"
	want := []specBlock{{3, []string{"a"}}, {6, []string{"b.c", "d"}}, {7, nil}, {13, []string{"e"}}}
	got := splitSpec(text)
	if !slices.EqualFunc(got, want, func(a, b specBlock) bool { return a.line == b.line && slices.Equal(a.ids, b.ids) }) {
		t.Errorf("got %v, want %v", got, want)
	}
}
