package session_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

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
