package usher_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/usher-audiences/usher"

// layers maps each package to the in-module packages that it and its tests may
// import. A package without a row fails the test, and there are no wildcards. A
// package's tests may always import the package itself.
func layers() map[string][]string {
	table := engineLayers()
	maps.Copy(table, productLayers())
	maps.Copy(table, commandLayers())
	maps.Copy(table, programLayers())
	return table
}

// withRules adds the audience language to a row.
func withRules(more ...string) []string {
	return append(more, "rules", "rules/audience", "rules/membership")
}

// withEngine adds the packages below cluster/node, and the SDK, to a row.
func withEngine(more ...string) []string {
	return withRules(append(more, ".", "actors", "actors/dryrun", "actors/partition", "actors/session",
		"bus", "bus/embedded", "bus/journal", "bus/subject")...)
}

// withNode adds a node and everything below it to a row.
func withNode(more ...string) []string {
	return withEngine(append(more, "cluster", "cluster/node", "cluster/past", "cluster/recorded", "ushertest",
		"internal/api", "internal/control/auth", "internal/control", "internal/control/history", "internal/wire/natsconf", "internal/api/ofrep", "internal/source/syncs",
		"internal/destination", "internal/destination/catalog", "internal/destination/outbound", "internal/destination/preset")...)
}

func engineLayers() map[string][]string {
	return map[string][]string{
		// 1, pure leaves
		"rules/membership":             {},
		"rules/audience":               {"rules/membership"},
		"internal/wire/wallclock":      {},
		"rules":                        {"rules/audience", "rules/membership", "internal/wire/wallclock"},
		"bus/subject":                  {},
		"deploy":                       {}, // text
		"cluster/placement":            {},
		"cluster/testnet":              {},
		"internal/wire/ingest":         {"bus/subject", "deploy"},
		"internal/retry":               {},
		"internal/wire/gap":            {},
		"actors/internal/keyindex":     {},
		"internal/testutil/disksearch": {},
		"internal/wire/visitortoken":   {},
		"internal/wire/visibility":     {"rules/membership"},
		// 2, pure state machines
		"internal/wire/sdkevent": withRules(),
		"actors/session":         withRules(),
		"actors/partition":       withRules("bus/subject", "actors/internal/keyindex"),
		"actors/dryrun":          withRules("actors/session", "internal/wire/sdkevent"),
		// 3, adapters
		"internal/wire/leader":   {},
		"internal/wire/natsconf": {"deploy", "bus/embedded", "bus/subject"},
		"actors":                 withRules("actors/session", "actors/partition", "bus/subject", "cluster/placement", "bus/memory", "actors/internal/keyindex"),
		"bus":                    withRules("actors/partition", "bus/subject", "bus/bustest", "bus/embedded", "internal/retry", "internal/testutil/disksearch", "internal/wire/ingest", "internal/wire/natsconf", "internal/wire/visibility"),
		"bus/backup":             {"bus", "bus/subject"},
		"bus/bustest":            withRules("actors/partition", "bus/subject"),
		"bus/embedded":           {"bus/subject", "deploy"},
		"bus/journal":            withRules("actors/partition", "bus/subject"),
		"bus/memory":             withRules("actors/partition", "bus/subject", "bus/bustest"),
		"cluster":                withRules("bus/subject", "cluster/placement", "cluster/testnet", "internal/wire/leader"),
		// 4, the SDK
		".": {"rules/membership", "bus/subject", "internal/wire/ingest", "internal/wire/gap", "internal/wire/leader"},
		// 5, a node, what it reads from the logs, and the gateway
		"cluster/past":     withEngine(),
		"cluster/recorded": withEngine("cluster/node"), // its tests start one
		"cluster/node":     withNode("cluster/placement", "internal/report/measure", "internal/wire/ingest", "internal/wire/leader", "internal/retry", "internal/report/sizes"),
		"bus/gateway":      withEngine("internal/wire/sdkevent", "internal/wire/natsconf", "internal/wire/visitortoken", "ushertest"),
		"ushertest":        withEngine("cluster/node"),
	}
}

// productLayers has the rows of the product around the engine.
func productLayers() map[string][]string {
	destination := func(more ...string) []string {
		return append(more, ".", "rules/audience", "rules/membership", "internal/destination/preset")
	}
	preset := destination("internal/destination/outbound", "internal/destination/mapping", "internal/destination/preset/conformance")
	return map[string][]string{
		"internal/control/auth":     {"bus"},
		"internal/control/auth/sso": {"internal/control/auth"},
		"internal/api":              {"internal/control/auth", "bus/subject", "rules/membership"},
		"internal/server/routes":    withNode("internal/source/traitsync", "internal/bulk/lists", "internal/destination/catalog", "internal/bulk/erasure", "internal/bulk/export", "internal/report/measure"),
		"internal/server/console":   withNode("internal/server/routes", "internal/control/auth/sso", "internal/server/web"),
		"internal/api/ofrep":        {"bus/subject", "rules/membership"},
		"internal/bulk/export":      withNode(),
		"internal/bulk/lists":       withNode("internal/source"),
		"internal/report/measure":   withNode(),
		"internal/ops/migrate":      withRules("actors/session", "actors/partition", "bus", "bus/subject", "bus/embedded"),

		"internal/control":          withRules("bus", "bus/backup", "bus/embedded", "bus/subject", "deploy", "internal/control/auth", "internal/control/history", "internal/wire/natsconf"),
		"internal/source/syncs":     {"internal/wire/wallclock", "bus", "bus/embedded", "bus/subject", "internal/control", "rules/audience"},
		"internal/source/traitsync": withNode("bus/backup", "internal/source", "internal/testutil/testdb"),
		"internal/testutil/testdb":  {},
		"internal/control/history":  withRules("bus", "bus/backup", "bus/embedded"),
		"internal/report/sizes":     {"bus", "bus/backup", "bus/embedded", "bus/subject", "rules/membership"},
		"internal/bulk/importer":    withNode("internal/retry", "internal/wire/sdkevent", "internal/source"),
		"internal/bulk/erasure":     withNode(),

		"internal/destination":                    destination("bus", "bus/subject", "internal/control", "internal/wire/gap", "internal/destination/catalog", "internal/destination/outbound", "internal/wire/leader"),
		"internal/destination/preset":             {".", "rules/audience", "rules/membership"},
		"internal/destination/outbound":           destination("internal/destination/mapping"),
		"internal/destination/mapping":            destination(),
		"internal/destination/preset/conformance": destination("internal/destination/outbound", "internal/destination/mapping"),
		"internal/destination/preset/signed":      slices.Concat(preset, []string{"internal/destination/preset/segment"}),
		"internal/destination/preset/segment":     preset,
		"internal/destination/preset/braze":       preset,
		"internal/destination/preset/klaviyo":     preset,
		"internal/destination/preset/fcm":         preset,
		"internal/destination/catalog": slices.Concat(preset, []string{
			"internal/destination/preset/signed", "internal/destination/preset/segment", "internal/destination/preset/braze",
			"internal/destination/preset/klaviyo", "internal/destination/preset/fcm", "internal/control", "rules",
		}),
	}
}

// commandLayers has the rows of the packages that implement the commands.
func commandLayers() map[string][]string {
	return map[string][]string{
		"internal/server/feed":            withNode("bus/gateway", "deploy", "internal/wire/visibility", "internal/wire/visitortoken", "internal/wire/leader"),
		"internal/source/eventlog":        withRules(".", "actors/dryrun", "internal/wire/sdkevent", "internal/source"),
		"internal/source/replay":          {".", "rules", "internal/source/eventlog"},
		"internal/report/backtest":        withEngine("cluster/recorded", "internal/source/eventlog", "internal/source"),
		"internal/ops/tuning":             {"cluster", "cluster/node"},
		"internal/ops/backupfile":         {"bus", "bus/backup"},
		"internal/ops/datadir":            {"bus", "bus/embedded"},
		"internal/ops/doctor":             {"bus", "internal/destination", "internal/control/history"},
		"internal/control/definitionfile": {},
		"internal/ops/tracing":            {"actors", "actors/partition", "bus/subject", "rules/membership"},
		"internal/ops/workload":           withRules(".", "bus/subject", "actors/session"),
		"internal/ops/bench":              withEngine("cluster/node", "cluster/recorded", "deploy", "internal/wire/ingest", "internal/ops/tuning", "internal/ops/workload"),
		"internal/server/listener":        {"bus/embedded"},
		"internal/server/ingress":         {"bus", "bus/gateway", "internal/server/feed", "internal/api/ofrep"},
	}
}

// programLayers has the rows of the program, and of the tests that use it from outside.
func programLayers() map[string][]string {
	endToEnd := func(more ...string) []string {
		return withNode(append(more, "cluster/testnet", "e2e/audit", "e2e/generate", "e2e/program", "e2e/servers", "e2e/stored")...)
	}
	return map[string][]string{
		"cmd/usher": withNode(
			"bus/backup", "bus/gateway", "cluster/testnet", "internal/testutil/disksearch",
			"internal/source/traitsync", "internal/source", "internal/ops/demo", "cmd/usher/desk",
			"internal/server/web", "cmd/usher/webhook",
			"internal/server/routes", "internal/control/auth/sso", "internal/server/console", "internal/bulk/erasure", "internal/bulk/export", "internal/bulk/importer", "internal/report/measure", "internal/ops/migrate",
			"internal/destination", "internal/destination/catalog", "internal/destination/outbound", "internal/destination/preset",
			"internal/server/feed", "internal/source/eventlog", "internal/source/replay", "internal/report/backtest", "internal/ops/tuning",
			"internal/ops/backupfile", "internal/ops/datadir", "internal/ops/doctor", "internal/control/definitionfile", "internal/ops/tracing",
			"internal/server/listener", "internal/server/ingress", "internal/ops/bench",
		),
		"cmd/usher/customer":       {"internal/source/traitsync"},
		"cmd/usher/customer/table": {"internal/source"},
		"cmd/usher/demo":           {"internal/ops/demo"},
		"internal/ops/demo":        withNode("bus/gateway", "internal/server/web", "internal/server/console", "internal/server/feed", "internal/server/ingress", "internal/server/listener"),
		"cmd/usher/desk":           withNode("internal/server/web", "internal/server/console", "internal/control"),
		"cmd/usher/feed":           {"internal/server/feed"},
		"cmd/usher/web":            {"internal/server/web"},
		"cmd/usher/tracing":        {"internal/ops/tracing"},
		"internal/server/web":      {},
		"cmd/usher/webhook":        {".", "ushertest", "internal/destination", "internal/destination/catalog", "internal/destination/outbound", "internal/destination/preset"},

		"internal/source":              {"internal/retry", "internal/testutil/testdb", "internal/source/snowflakeenv"},
		"internal/source/snowflakeenv": {},

		"e2e":            endToEnd(),
		"e2e/bench":      endToEnd("bus/gateway", "internal/ops/workload"),
		"e2e/chaos":      endToEnd(),
		"e2e/compat":     endToEnd("internal/ops/migrate"),
		"e2e/generate":   {"bus/subject", "rules/audience", "rules/membership"},
		"e2e/delivery":   endToEnd("bus/backup"),
		"e2e/deployment": endToEnd(),
		"e2e/handover":   endToEnd(),
		"e2e/httpapi":    endToEnd(),
		"e2e/program":    {},
		"e2e/sdks":       endToEnd("bus/gateway"),
		"e2e/servers":    endToEnd("bus/backup", "bus/bustest"),
		"e2e/sim":        withRules("actors/partition", "actors/session", "bus/memory", "bus/subject", "e2e/audit", "e2e/generate"),
		"e2e/stored":     {"bus/subject", "e2e/audit", "rules/audience", "rules/membership"},
		"e2e/syncs":      endToEnd("internal/source/traitsync"),
		"e2e/upgrade":    endToEnd(),
		// the second evaluator; the last two are for its benchmark
		"e2e/audit": {"rules/audience", "rules/membership", "bus/subject", "actors/partition", "e2e/generate"},
	}
}

// forTests lists the packages that only tests, and each other, may import.
func forTests() []string {
	return []string{"bus/bustest", "bus/memory", "cluster/testnet", "internal/destination/preset/conformance", "internal/testutil/testdb", "ushertest", "e2e"}
}

// pure maps each pure package to the third-party modules it may import.
func pure() map[string][]string {
	const msgpack = "github.com/vmihailenco/msgpack/v5"
	return map[string][]string{
		"rules/membership":         {},
		"rules/audience":           {"go.yaml.in/yaml/v4", "github.com/go-json-experiment/json"},
		"rules":                    {"cel.dev/cel-go", msgpack},
		"bus/subject":              {},
		"cluster/placement":        {},
		"actors/internal/keyindex": {},
		"internal/wire/wallclock":  {},
		"actors/session":           {msgpack},
		"actors/partition":         {msgpack, "github.com/klauspost/compress/s2"},
		"actors/dryrun":            {},
		"internal/wire/sdkevent":   {"github.com/go-json-experiment/json"},
	}
}

// bannedInPure lists the standard packages that do I/O, read a clock or a
// random source, or exist for concurrency. Packages below them are banned too.
func bannedInPure() []string {
	return []string{"context", "crypto/rand", "hash/maphash", "io/fs", "log", "math/rand", "net", "os", "sync", "syscall"}
}

// Third-party modules that stop at a wall.
const (
	protoactor = "github.com/asynkron/protoactor-go"
	natsServer = "github.com/nats-io/nats-server/v2"
	otel       = "go.opentelemetry.io/otel"
	prometheus = "github.com/prometheus"
)

// propagation is the one part of otel that the SDK is made with: how a trace
// is carried in headers.
const propagation = otel + "/propagation"

// source is one Go file of the tree, or one that a test made up.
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

// TestLayers holds the walls for every Go file, whatever its build tags.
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

// TestSDKDependencies keeps the server, the actor library, what makes and
// exports measurements, and what reads definitions out of every program that
// imports the SDK.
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

// TestSecondEvaluator keeps the auditor written against definitions alone: what
// it shared with the first evaluator it could not judge.
func TestSecondEvaluator(t *testing.T) {
	deps := goListDeps(t, module+"/e2e/audit")
	if !slices.Contains(deps, module+"/rules/audience") {
		t.Error("e2e/audit does not depend on rules/audience: is this the auditor?")
	}
	if slices.Contains(deps, module+"/rules") {
		t.Error("e2e/audit depends on rules")
	}
}

// importBreaches returns a sentence for every import that crosses a wall.
func importBreaches(s source) []string {
	allowed, ok := layers()[s.dir()]
	if !ok {
		return []string{s.name + ": its package has no row in the layer table"}
	}
	var breaches []string
	for _, imp := range s.imports() {
		if word := importBreach(s, imp, allowed); word != "" {
			breaches = append(breaches, s.name+" "+word+" "+imp)
		}
	}
	return breaches
}

func importBreach(s source, imp string, allowed []string) string {
	switch {
	case within(imp, module):
		dep := strings.TrimPrefix(strings.TrimPrefix(imp, module), "/")
		if dep == "" {
			dep = "."
		}
		inTest := s.isTest() || slices.ContainsFunc(forTests(), func(root string) bool { return within(s.dir(), root) })
		switch {
		case s.isTest() && dep == s.dir():
			return ""
		case !inTest && slices.Contains(forTests(), dep):
			return "is no test and imports"
		case slices.Contains(allowed, dep):
			return ""
		}
		return "points up or sideways:"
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
		thirdParty = append(thirdParty, "pgregory.net/rapid", "github.com/google/go-cmp")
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
			if name != "." && (base == "testdata" || base == "node_modules" || strings.HasPrefix(base, ".") || strings.HasPrefix(base, "_")) {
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
		t.Fatalf("found %d Go files: the test must run at the repository's root", len(sources))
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
