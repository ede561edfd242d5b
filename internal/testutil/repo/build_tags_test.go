package repo

import (
	"go/build/constraint"
	"os"
	"regexp"
	"slices"
	"testing"
)

// TestBuildTags checks that tests behind a build tag have a make target and are linted.
func TestBuildTags(t *testing.T) {
	t.Parallel()
	platforms := []string{"unix", "linux", "darwin", "windows", "amd64", "arm64", "race", "cgo"}
	tags := make(map[string]string) // to a file that uses it
	for _, s := range tree(t) {
		if len(s.file.Comments) == 0 {
			continue
		}
		if expr, err := constraint.Parse(s.file.Comments[0].List[0].Text); err == nil {
			expr.Eval(func(tag string) bool { // visits every tag
				tags[tag] = s.name
				return true
			})
		}
	}
	if tags["databases"] == "" {
		t.Fatalf("found the tags %v, want databases among them", tags)
	}
	for file, before := range map[string]string{"Makefile": `-tags \S*`, ".golangci.yml": `build-tags: .*`} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for tag, source := range tags {
			if !slices.Contains(platforms, tag) && !regexp.MustCompile(before+`\b`+regexp.QuoteMeta(tag)+`\b`).Match(text) {
				t.Errorf("%s uses the build tag %s, which is missing from %s", source, tag, file)
			}
		}
	}
}
