package node

import (
	"os"
	"regexp"
	"runtime/debug"
	"testing"
)

func TestVersionNamesOnlyTheReleaseItselfAsARelease(t *testing.T) {
	t.Parallel()
	const (
		commit   = "d9a2407d0123456789abcdef0123456789abcdef"
		noTags   = "v0.0.0-20270101120000-d9a2407d0123"
		afterTag = "v0.6.1-0.20270101120000-d9a2407d0123"
	)
	checkout := func(version, modified string) *debug.BuildInfo {
		return &debug.BuildInfo{
			Main:     debug.Module{Path: module, Version: version},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: commit}, {Key: "vcs.modified", Value: modified}},
		}
	}
	dependency := func(version string, replace *debug.Module) *debug.BuildInfo {
		info := checkout("v3.0.0", "true")
		info.Main.Path = "shop.example/app"
		info.Deps = []*debug.Module{{Path: module, Version: version, Replace: replace}}
		return info
	}
	withoutVCS := &debug.BuildInfo{Main: debug.Module{Path: module, Version: "(devel)"}}
	for name, tc := range map[string]struct {
		info                    *debug.BuildInfo
		stated, version, commit string
	}{
		"a release without VCS":      {withoutVCS, "v0.6.0", "v0.6.0", ""},
		"a later source without VCS": {withoutVCS, "v0.6.0+dev", "v0.6.0+dev", ""},
		"a release without tags":     {checkout(noTags, "false"), "v0.6.0", "v0.6.0", commit},
		"a later commit":             {checkout(noTags, "false"), "v0.6.0+dev", "v0.6.0+dev.d9a2407d", commit},
		"an edited release":          {checkout(noTags+"+dirty", "true"), "v0.6.0", "v0.6.0+dev.d9a2407d.dirty", commit},
		"a tag":                      {checkout("v0.7.0", "false"), "v0.6.0+dev", "v0.7.0", commit},
		"a commit after the tag":     {checkout(afterTag, "false"), "v0.6.0", "v0.6.0+dev.d9a2407d", commit},
		"a released dependency":      {dependency("v0.6.0", nil), "v0.6.0", "v0.6.0", ""},
		"a later dependency":         {dependency(afterTag, nil), "v0.6.0+dev", "v0.6.0+dev.d9a2407d", "d9a2407d0123"},
		"a replaced dependency":      {dependency("v0.5.0", &debug.Module{Path: "../usher"}), "v0.6.0+dev", "v0.6.0+dev", ""},
	} {
		if got := describeBuild(tc.info, tc.stated); got.Version != tc.version || got.Commit != tc.commit {
			t.Errorf("%s: got %q and commit %q, want %q and %q", name, got.Version, got.Commit, tc.version, tc.commit)
		}
	}
}

func TestSourceVersionFollowsTheChangelog(t *testing.T) {
	t.Parallel()
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	latest := regexp.MustCompile(`docs/releases/(\d+\.\d+\.\d+)\.md`).FindSubmatch(changelog)
	if latest == nil {
		t.Fatal("the changelog links to no release")
	}
	want := "v" + string(latest[1])
	if regexp.MustCompile(`(?s)\n## Unreleased.*\n\* `).Match(changelog) {
		want += unreleased
	}
	if sourceVersion != want {
		t.Errorf("sourceVersion: got %s, want %s", sourceVersion, want)
	}
}
