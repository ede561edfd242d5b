package repo

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/usher-audiences/usher"

// TestMain runs the checks in the repository's root.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../.."); err != nil {
		panic(err)
	}
	m.Run()
}

// layers lists the groups of packages from top to bottom. A package belongs to the group with the
// longest matching path. It may import its own group and those on later lines; tests may import any.
func layers() [][]string {
	return [][]string{
		{"e2e"},
		{"cmd"},
		{"internal/ops"},
		{"internal/server"},
		{"internal/bulk", "ushertest", "internal/testutil/testnode", "internal/testutil/testserver"},
		{"cluster/node"},
		{"internal/report"},
		{"internal/source"},
		{"internal/destination"},
		{"internal/api"},
		{"internal/control"},
		{"cluster/past", "cluster/recorded"},
		{".", "actors", "bus", "cluster"},
		{"internal/replay"},
		{"actors/dryrun", "internal/campaign"},
		{"actors/session", "actors/partition"},
		{"bus/internal"},
		{"internal/wire", "internal/broker", "internal/tracker"},
		{"rules"},
		{"internal/celfunc", "internal/model", "internal/repeats"},
		{"rules/audience"},
		{"rules/membership", "bus/subject", "cluster/placement", "actors/internal", "deploy"},
		{"internal/base", "internal/testutil"},
	}
}

// groupOf returns a package's group and its line in [layers], or "" if it has none.
func groupOf(dir string) (group string, line int) {
	for i, groups := range layers() {
		for _, g := range groups {
			if within(dir, g) && len(g) > len(group) {
				group, line = g, i
			}
		}
	}
	return group, line
}

// forTests lists the packages that only tests and other such packages may import.
func forTests() []string {
	return []string{
		"bus/bustest", "bus/memory", "cluster/testnet", "internal/destination/preset/conformance",
		"internal/ops/aged/agedtest", "internal/source/sourcetest", "internal/testutil", "ushertest", "e2e",
	}
}

func isForTests(dir string) bool {
	return slices.ContainsFunc(forTests(), func(root string) bool { return within(dir, root) })
}

// pure maps each pure package to the third-party modules it may import.
func pure() map[string][]string {
	const msgpack = "github.com/vmihailenco/msgpack/v5"
	return map[string][]string{
		"rules/membership":          {},
		"rules/audience":            {"go.yaml.in/yaml/v4", "github.com/go-json-experiment/json"},
		"rules":                     {"cel.dev/cel-go", msgpack},
		"internal/celfunc":          {"cel.dev/cel-go"},
		"internal/model":            {"github.com/cespare/xxhash/v2"},
		"bus/subject":               {},
		"cluster/placement":         {},
		"actors/internal/keyindex":  {},
		"internal/base/dotpath":     {},
		"internal/base/level":       {},
		"internal/base/percent":     {},
		"internal/base/spelling":    {"golang.org/x/text"},
		"internal/base/textlist":    {},
		"internal/base/wallclock":   {},
		"internal/wire/because":     {},
		"internal/repeats":          {},
		"internal/wire/records":     {"github.com/go-json-experiment/json"},
		"internal/wire/sharedid":    {},
		"internal/wire/activity":    {},
		"actors/session":            {msgpack},
		"actors/partition":          {msgpack, "github.com/klauspost/compress/s2"},
		"actors/dryrun":             {},
		"internal/campaign":         {},
		"internal/wire/logfilter":   {"github.com/FastFilter/xorfilter", "github.com/cespare/xxhash/v2", "github.com/minio/highwayhash"},
		"internal/wire/address":     {"github.com/nyaruka/phonenumbers", "golang.org/x/net/idna", "golang.org/x/text"},
		"internal/tracker/sdkevent": {"github.com/go-json-experiment/json"},
	}
}

// bannedInPure lists the standard packages that do I/O, read a clock or a
// random source, or exist for concurrency. Packages below them are banned too.
func bannedInPure() []string {
	return []string{"context", "crypto/rand", "hash/maphash", "io/fs", "log", "math/rand", "net", "os", "sync", "syscall"}
}

// Third-party modules that only some packages may import.
const (
	protoactor = "github.com/asynkron/protoactor-go"
	natsServer = "github.com/nats-io/nats-server/v2"
	otel       = "go.opentelemetry.io/otel"
	prometheus = "github.com/prometheus"
)

// propagation carries a trace in headers. It is the only part of otel that the SDK imports.
const propagation = otel + "/propagation"

// source is one Go file of the tree, or a test case.
type source struct {
	name  string // slash-separated, relative to the repository's root
	fset  *token.FileSet
	file  *ast.File
	lines int
}

func (s source) dir() string  { return path.Dir(s.name) }
func (s source) isTest() bool { return strings.HasSuffix(s.name, "_test.go") }

// imports returns the import paths of the file.
func (s source) imports() []string {
	var paths []string
	for _, spec := range s.file.Imports {
		if p, err := strconv.Unquote(spec.Path.Value); err == nil {
			paths = append(paths, p)
		}
	}
	return paths
}

// TestLayers checks the imports of every Go file, regardless of build tags.
func TestLayers(t *testing.T) {
	for _, s := range tree(t) {
		for _, breach := range importBreaches(s) {
			t.Error(breach)
		}
	}
}

// sdkForeignMax bounds the packages from outside the module, and the standard
// library, that a program gets with the SDK: those of nats.go, and of
// propagation.
const sdkForeignMax = 35

// TestSDKDependencies keeps the server, the actor library, telemetry and the definition parsers
// out of programs that import the SDK.
func TestSDKDependencies(t *testing.T) {
	deps := goListDeps(t, module)
	if !slices.Contains(deps, "github.com/nats-io/nats.go") {
		t.Errorf("%s does not depend on nats.go: is this the SDK?", module)
	}
	banned := []string{
		natsServer, protoactor, prometheus, otel + "/sdk", otel + "/exporters",
		"cel.dev", "github.com/antlr4-go", "google.golang.org/protobuf", "go.yaml.in",
	}
	foreign := 0
	for _, dep := range deps {
		if slices.ContainsFunc(banned, func(root string) bool { return within(dep, root) }) {
			t.Errorf("%s depends on %s", module, dep)
		}
		if first, _, _ := strings.Cut(dep, "/"); strings.Contains(first, ".") && !within(dep, module) {
			foreign++
		}
	}
	if foreign > sdkForeignMax {
		t.Errorf("%s depends on %d foreign packages, at most %d", module, foreign, sdkForeignMax)
	}
}

// TestAuditorIsIndependent keeps the auditor independent: it could not find a fault in code that
// it shared with the evaluator.
func TestAuditorIsIndependent(t *testing.T) {
	deps := goListDeps(t, module+"/e2e/audit")
	if !slices.Contains(deps, module+"/rules/audience") {
		t.Error("e2e/audit does not depend on rules/audience: is this the auditor?")
	}
	if slices.Contains(deps, module+"/rules") {
		t.Error("e2e/audit depends on rules")
	}
}

// importBreaches describes each forbidden import of a file.
func importBreaches(s source) []string {
	if group, _ := groupOf(s.dir()); group == "" {
		return []string{s.name + ": its package belongs to no group"}
	}
	var breaches []string
	for _, imp := range s.imports() {
		if word := cmp.Or(importBreach(s, imp), driverBreach(s, imp)); word != "" {
			breaches = append(breaches, s.name+" "+word+" "+imp)
		}
	}
	return breaches
}

// layerBreach checks an import within the module.
func layerBreach(s source, dep string) string {
	from, fromLine := groupOf(s.dir())
	to, toLine := groupOf(dep)
	_, isPure := pure()[s.dir()]
	_, importsPure := pure()[dep]
	switch {
	case isPure && !importsPure:
		return "is pure and imports the impure"
	case s.isTest():
		return ""
	case isForTests(dep) && !isForTests(s.dir()):
		return "is no test and imports"
	case from != to && toLine <= fromLine:
		return "points up or sideways:"
	}
	return ""
}

func importBreach(s source, imp string) string {
	switch {
	case within(imp, module):
		return layerBreach(s, path.Clean("."+strings.TrimPrefix(imp, module)))
	case within(imp, protoactor):
		if s.dir() != "actors" && s.dir() != "cluster" {
			return "is outside actors and cluster and imports"
		}
		return ""
	case within(imp, otel), within(imp, prometheus):
		return observingBreach(s, imp)
	default:
		return pureBreach(s, imp)
	}
}

// observingBreach confines the metrics and tracing libraries to the program and the packages
// that export measurements. Lower packages report through small interfaces of their own.
// The SDK propagates traces, and its tests create some.
func observingBreach(s source, imp string) string {
	inSDK := s.dir() == "." && (imp == propagation || s.isTest() && imp == otel+"/trace")
	hasMetrics := (s.dir() == "cluster/node" || s.dir() == "internal/server/ingress") && within(imp, prometheus)
	inTracer := s.dir() == "internal/ops/tracing" && within(imp, otel)
	if inSDK || hasMetrics || inTracer || within(s.dir(), "cmd/usher") || within(s.dir(), "e2e") {
		return ""
	}
	return "is below the program and imports"
}

// pureBreach applies the rules of pure packages to an import from outside the
// module. A test of a pure package may read files and use test libraries; the
// partition test of bus/subject also asks nats-server itself.
func pureBreach(s source, imp string) string {
	thirdParty, ok := pure()[s.dir()]
	if !ok {
		return ""
	}
	banned := bannedInPure()
	if s.isTest() {
		banned = []string{"crypto/rand", "net"}
		thirdParty = append(thirdParty, "pgregory.net/rapid", "github.com/google/go-cmp", "github.com/santhosh-tekuri/jsonschema/v6")
		if s.dir() == "bus/subject" {
			thirdParty = append(thirdParty, natsServer)
		}
	}
	below := func(root string) bool { return within(imp, root) }
	first, _, _ := strings.Cut(imp, "/")
	if strings.Contains(first, ".") {
		if !slices.ContainsFunc(thirdParty, below) {
			return "is pure and not allowed to import"
		}
		return ""
	}
	if slices.ContainsFunc(banned, below) {
		return "is pure and must not import"
	}
	return ""
}

// within says whether a slash-separated path is root or lies below it.
func within(p, root string) bool { return p == root || strings.HasPrefix(p, root+"/") }

// tree parses every Go file of the repository.
func tree(t *testing.T) []source {
	t.Helper()
	var sources []source
	fset := token.NewFileSet()
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		base := d.Name()
		if d.IsDir() {
			if name != "." && (name == "bin" || base == "testdata" || base == "node_modules" || strings.HasPrefix(base, ".") || strings.HasPrefix(base, "_")) {
				return filepath.SkipDir
			}
			return nil
		}
		if filepath.Ext(name) != ".go" {
			return nil
		}
		file, err := parser.ParseFile(fset, name, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		sources = append(sources, newSource(fset, filepath.ToSlash(name), file))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(sources) < len(pure()) {
		t.Fatalf("found %d Go files", len(sources))
	}
	return sources
}

func newSource(fset *token.FileSet, name string, file *ast.File) source {
	return source{name: name, fset: fset, file: file, lines: fset.File(file.FileStart).LineCount()}
}

func goListDeps(t *testing.T, pkg string) []string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command("go", "list", "-deps", pkg)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list -deps %s: %v\n%s", pkg, err, stderr.String())
	}
	return strings.Fields(string(out))
}
