package node

import (
	"runtime"
	"runtime/debug"

	"github.com/usher-audiences/usher/rules"
)

// Build identifies the build of Usher in a program.
type Build struct {
	Version    string `json:"version"`
	Commit     string `json:"commit,omitempty"`
	Go         string `json:"go"`
	Evaluation int    `json:"evaluation"` // builds with the same value produce the same transitions
}

// module is Usher's module path, whether it is the main module or a dependency.
const module = "github.com/usher-audiences/usher"

// ThisBuild reads the linker's build information: the module's version after `go install` or as a dependency,
// and the commit for a build in a checkout.
func ThisBuild() Build {
	b := Build{Version: "devel", Go: runtime.Version(), Evaluation: rules.EvaluationVersion}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	if info.Main.Path != module {
		for _, m := range info.Deps {
			if m.Path == module {
				b.Version = m.Version
			}
		}
		return b
	}
	if v := info.Main.Version; v != "" && v != "(devel)" {
		b.Version = v
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			b.Commit = s.Value
		}
	}
	return b
}
