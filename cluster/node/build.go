package node

import (
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
)

// Build identifies the build of Usher in a program.
type Build struct {
	Version    string `json:"version"`
	Commit     string `json:"commit,omitempty"`
	Go         string `json:"go"`
	Evaluation int    `json:"evaluation"`         // builds with the same value can run side by side
	MaxLevel   int    `json:"maxLevel,omitempty"` // the highest level that it supports; absent up to 0.8.0
}

const (
	// module is Usher's module path, whether it is the main module or a dependency.
	module = "github.com/usher-audiences/usher"
	// sourceVersion is the latest release, followed by unreleased if the source has changed since. A test compares it
	// with the changelog.
	sourceVersion = "v0.9.0" + unreleased
	unreleased    = "+dev"
	// shortCommit is the length of a commit in a version.
	shortCommit = 8
)

// pseudoVersion matches the version that Go makes up for a commit without a tag, and captures the commit.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(?:\+dirty)?$`)

// ThisBuild identifies this program's Usher. The version is a release, such as v0.6.0, or v0.6.0+dev for a later
// source. If Go has recorded that source's commit, it follows, as in v0.6.0+dev.d9a2407d.
func ThisBuild() Build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	return describeBuild(info, sourceVersion)
}

// describeBuild prefers a tag, which Go records, to the version that the source states.
func describeBuild(info *debug.BuildInfo, stated string) Build {
	recorded, commit, modified := readOrigin(info)
	b := Build{Version: stated, Commit: commit, Go: runtime.Version(), Evaluation: rules.EvaluationVersion, MaxLevel: int(level.Newest)}
	pseudo := pseudoVersion.FindStringSubmatch(recorded)
	hasTag := strings.HasPrefix(recorded, "v") && !strings.HasPrefix(recorded, "v0.0.0")
	if hasTag && pseudo == nil {
		b.Version = recorded
		return b
	}
	if b.Commit == "" && pseudo != nil {
		b.Commit = pseudo[1]
	}
	// Here a tag is that of an earlier commit.
	if isLater := hasTag || modified || strings.HasSuffix(stated, unreleased); !isLater {
		return b
	}
	b.Version = strings.TrimSuffix(stated, unreleased) + unreleased
	if len(b.Commit) >= shortCommit {
		b.Version += "." + b.Commit[:shortCommit]
	}
	if modified {
		b.Version += ".dirty"
	}
	return b
}

// readOrigin returns what Go has recorded of Usher's module. Only the main module has a commit.
func readOrigin(info *debug.BuildInfo) (version, commit string, modified bool) {
	if info.Main.Path != module {
		for _, m := range info.Deps {
			if m.Path == module && m.Replace == nil {
				version = m.Version
			}
		}
		return version, "", false
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			commit = s.Value
		case "vcs.modified":
			modified = s.Value == "true"
		}
	}
	return info.Main.Version, commit, modified
}
