package program

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/level"
)

// Build builds a Go program, named by import path or by directory, into a new directory, and returns the
// binary's path. The caller removes the directory. flags are passed to go build.
//
// A binary of the same name in the repository's bin/test directory is reused if go build finds it up to date, so
// that the Makefile links usher once for all tests.
func Build(source string, flags ...string) (string, error) {
	dir, err := os.MkdirTemp("", "usher-e2e-")
	if err != nil {
		return "", err
	}
	binary := filepath.Join(dir, path.Base(source))
	seedFromBin(binary)
	args := slices.Concat([]string{"build", "-ldflags=-s -w", "-o", binary}, flags, []string{source})
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build %s: %w\n%s", source, err, out)
	}
	return binary, nil
}

// seedFromBin copies the binary's namesake from bin/test. On failure go build links a new one.
func seedFromBin(binary string) {
	goMod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return
	}
	built := filepath.Join(filepath.Dir(strings.TrimSpace(string(goMod))), "bin", "test", filepath.Base(binary))
	// A file that this process opened for writing could leak into a child of a
	// parallel test, and running it would fail with "text file busy".
	if exec.Command("cp", built, binary).Run() != nil {
		_ = os.Remove(binary)
	}
}

// BuildNextEvaluation builds the usher of the repository at root with an evaluation version above every level, in which an
// `any` with several members needs two true ones, as in generate.Stricter. An edit of package rules recompiles
// most of the program, so all tests share this one through the build cache.
func BuildNextEvaluation(root string) (string, error) {
	const version, need = "const EvaluationVersion = ", "t.need = len(cond.Of)\n"
	return BuildEdited(root+"/cmd/usher",
		Edit{File: root + "/rules/compile_ruleset.go", Old: version, New: fmt.Sprintf("%s%d // ", version, level.Newest+1)},
		Edit{File: root + "/rules/compile.go", Old: need, New: need + "case audience.Any:\nt.need = min(2, len(cond.Of))\n"})
}

// Edit replaces a text that occurs exactly once in a source file. Without Old, it adds a file.
type Edit struct{ File, Old, New string }

// BuildEdited is [Build] with edits that apply only to this build. The source files are not changed.
func BuildEdited(source string, edits ...Edit) (binary string, err error) {
	dir, err := os.MkdirTemp("", "usher-edited-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	overlay, err := writeOverlay(dir, edits)
	if err != nil {
		return "", err
	}
	return Build(source, "-overlay", overlay)
}

// buildRelinked is [BuildEdited] with further edits of one package, whose importers are not compiled again. These
// must keep its export data: they cannot define a symbol, move a declaration or change an inlined function.
// Otherwise the linker reports a fingerprint mismatch. It also would without -trimpath, because the export data
// has the files' paths.
func buildRelinked(source string, edits []Edit, pkg string, pkgEdits ...Edit) (binary string, err error) {
	dir, err := os.MkdirTemp("", "usher-edited-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	overlay, err := writeOverlay(dir, pkgEdits)
	if err != nil {
		return "", err
	}
	edited, err := listArchives("-overlay", overlay, pkg)
	if err != nil {
		return "", err
	}
	overlay, err = writeOverlay(dir, edits)
	if err != nil {
		return "", err
	}
	archives, err := listArchives("-overlay", overlay, "-deps", source)
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "importcfg")
	if err := os.WriteFile(file, append(archives, edited...), 0o600); err != nil { // a package's last line counts
		return "", err
	}
	return Build(source, "-trimpath", "-ldflags=-s -w -importcfg '"+file+"'", "-overlay", overlay)
}

// listArchives compiles packages, and returns their lines for the linker's -importcfg.
func listArchives(args ...string) ([]byte, error) {
	const format = "{{if .Export}}packagefile {{.ImportPath}}={{.Export}}{{end}}"
	var stderr strings.Builder
	cmd := exec.Command("go", append([]string{"list", "-trimpath", "-export", "-f", format}, args...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list %v: %w\n%s", args, err, &stderr)
	}
	return out, nil
}

// writeOverlay writes the edited files into dir, and returns the file for go's -overlay flag.
func writeOverlay(dir string, edits []Edit) (string, error) {
	texts := make(map[string]string)
	for _, e := range edits {
		path, err := filepath.Abs(e.File)
		if err != nil {
			return "", err
		}
		if texts[path] == "" && e.Old != "" {
			text, err := os.ReadFile(path)
			if err != nil {
				return "", err
			}
			texts[path] = string(text)
		}
		if n := strings.Count(texts[path], e.Old); n != 1 {
			return "", fmt.Errorf("%s has %d times %q, want once", path, n, e.Old)
		}
		texts[path] = strings.Replace(texts[path], e.Old, e.New, 1)
	}
	replace := make(map[string]string)
	for path, text := range texts {
		replace[path] = filepath.Join(dir, fmt.Sprintf("%d_%s", len(replace), filepath.Base(path)))
		if err := os.WriteFile(replace[path], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "overlay.json")
	return file, os.WriteFile(file, overlay, 0o600)
}
