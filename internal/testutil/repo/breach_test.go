package repo

import (
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// breach is a file that breaks one rule, or nearly does.
type breach struct {
	name, file, body string
	want             string // part of the one breach; "" for none
}

// TestBreachesAreFound gives the checks of this package files that break one
// rule each, so that a check that no longer works is noticed.
func TestBreachesAreFound(t *testing.T) {
	for _, tt := range slices.Concat(importCases(), driverCases(), styleCases()) {
		t.Run(tt.name, func(t *testing.T) {
			fset := token.NewFileSet()
			file, err := parser.ParseFile(fset, tt.file, "package a\n"+tt.body, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			s := newSource(fset, tt.file, file)
			got := slices.Concat(importBreaches(s), lengthBreaches(s), purityBreaches(s), testBreaches(s))
			switch {
			case tt.want == "" && len(got) != 0:
				t.Errorf("got %q, want no breach", got)
			case tt.want != "" && (len(got) != 1 || !strings.Contains(got[0], tt.want)):
				t.Errorf("got %q, want one breach with %q", got, tt.want)
			}
		})
	}
}

func importCases() []breach {
	return []breach{
		{"down", "actors/session/a.go", `import _ "` + module + `/rules"`, ""},
		{"up", "rules/a.go", `import _ "` + module + `/actors/session"`, "points up or sideways"},
		{"pure with an adapter", "actors/dryrun/a.go", `import _ "` + module + `/internal/broker/ingest"`, "imports the impure"},
		{"sideways", "actors/a.go", `import _ "` + module + `/bus"`, "points up or sideways"},
		{"sideways in a test", "actors/a_test.go", `import _ "` + module + `/bus"`, ""},
		{"a bus for tests", "actors/a_test.go", `import _ "` + module + `/bus/memory"`, ""},
		{"a bus for tests elsewhere", "actors/a.go", `import _ "` + module + `/bus/memory"`, "is no test"},
		{"the root package", "bus/a.go", `import _ "` + module + `"`, "points up or sideways"},
		{"own package in a test", "bus/a_test.go", `import _ "` + module + `/bus"`, ""},
		{"below bus", "bus/memory/a.go", `import _ "` + module + `/bus/subject"`, ""},
		{"the client uses a state machine", "bus/internal/jsclient/a.go", `import _ "` + module + `/actors/partition"`, "points up or sideways"},
		{"program uses SDK", "cmd/usher/a.go", `import _ "` + module + `"`, ""},
		{"program uses tests", "cmd/usher/a.go", `import _ "` + module + `/e2e/audit"`, "is no test"},
		{"SDK uses adapter", "a.go", `import _ "` + module + `/bus"`, "points up or sideways"},
		{"no group", "helpers/a.go", ``, "belongs to no group"},
		{"program uses internal", "cmd/usher/a.go", `import _ "` + module + `/internal/control/auth"`, ""},
		{"internal uses the program", "internal/ops/a/a.go", `import _ "` + module + `/cmd/usher/web"`, "points up or sideways"},
		{"internal without a group", "internal/a/a.go", ``, "belongs to no group"},
		{"actor library in bus", "bus/a.go", `import _ "` + protoactor + `/actor"`, "outside actors and cluster"},
		{"actor library in e2e", "e2e/a_test.go", `import _ "` + protoactor + `/actor"`, "outside actors and cluster"},
		{"actor library in cluster", "cluster/a.go", `import _ "` + protoactor + `/cluster"`, ""},
		{"tracing in bus", "bus/a.go", `import _ "` + otel + `/trace"`, "below the program"},
		{"tracing in a pure package", "rules/a.go", `import _ "` + otel + `/trace"`, "below the program"},
		{"metrics in actors", "actors/a.go", `import _ "` + prometheus + `/client_golang/prometheus"`, "below the program"},
		{"metrics in the program", "cmd/usher/a.go", `import _ "` + prometheus + `/client_golang/prometheus"`, ""},
		{"metrics in a node", "cluster/node/a.go", `import _ "` + prometheus + `/client_golang/prometheus"`, ""},
		{"tracing in a node", "cluster/node/a.go", `import _ "` + otel + `/sdk/trace"`, "below the program"},
		{"adapter uses a node", "bus/a.go", `import _ "` + module + `/cluster/node"`, "points up or sideways"},
		{"tracing in the tracer", "internal/ops/tracing/a.go", `import _ "` + otel + `/sdk/trace"`, ""},
		{"SDK carries traces", "a.go", `import _ "` + propagation + `"`, ""},
		{"SDK makes spans", "a.go", `import _ "` + otel + `/trace"`, "below the program"},
		{"definitions with evaluation", "rules/audience/a.go", `import _ "` + module + `/rules"`, "points up or sideways"},
		{"pure with YAML", "rules/audience/a.go", `import _ "go.yaml.in/yaml/v4"`, ""},
		{"pure with CEL", "rules/a.go", `import _ "cel.dev/cel-go/cel"`, ""},
		{"pure with YAML elsewhere", "actors/session/a.go", `import _ "go.yaml.in/yaml/v4"`, "not allowed to import"},
		{"pure with NATS", "actors/partition/a.go", `import _ "github.com/nats-io/nats.go"`, "not allowed to import"},
		{"pure with files", "rules/a.go", `import _ "os"`, "must not import"},
		{"pure with signals", "rules/a.go", `import _ "os/signal"`, "must not import"},
		{"pure with chance", "rules/a.go", `import _ "math/rand/v2"`, "must not import"},
		{"pure test with files", "rules/a_test.go", `import _ "os"`, ""},
		{"pure test with sockets", "rules/a_test.go", `import _ "net/http"`, "must not import"},
		{"pure test with server", "rules/a_test.go", `import _ "` + natsServer + `/server"`, "not allowed to import"},
		{"subject test with server", "bus/subject/a_test.go", `import _ "` + natsServer + `/server"`, ""},
	}
}

func styleCases() []breach {
	return []breach{
		{"pure with clock", "rules/a.go", `import "time"; func f() { _ = time.Now() }`, "time.Now"},
		{"pure with clock as a value", "rules/a.go", `import "time"; var f = time.Since`, "time.Since"},
		{"pure with the machine's zones", "rules/a.go", `import "time"; func f() { _, _ = time.LoadLocation("Europe/London") }`, "time.LoadLocation"},
		{"pure with renamed clock", "rules/a.go", `import c "time"; func f() { c.Sleep(1) }`, "time.Sleep"},
		{"pure with dotted clock", "rules/a.go", `import . "time"; var D Duration`, "with a dot"},
		{"pure with durations", "rules/a.go", `import "time"; var D = time.Second`, ""},
		{"another Now", "rules/a.go", `var clock struct{ Now func() }; func f() { clock.Now() }`, ""},
		{"pure with goroutine", "rules/a.go", `func f() { go f() }`, "go statement"},
		{"pure with channel", "rules/a.go", `func f(c chan int) {}`, "a channel"},
		{"adapter with clock", "bus/a.go", `import "time"; func f() { _ = time.Now(); go f() }`, ""},
		{"sleeping test", "bus/a_test.go", `import "time"; func f() { time.Sleep(1) }`, "calls Sleep"},
		{"skipping test", "bus/a_test.go", `import "testing"; func Test(t *testing.T) { t.Skip() }`, "calls Skip"},
		{"long file", "bus/a.go", strings.Repeat("// line\n", fileLinesMax), "limit 700"},
		{"long function", "bus/a.go", "func f() {\n" + strings.Repeat("_ = 1\n", functionLinesMax-1) + "}", "f has 71 lines"},
		{"long literal", "bus/a.go", "var f = func() {\n" + strings.Repeat("_ = 1\n", functionLinesMax-1) + "}", "literal has 71 lines"},
		{"70 lines", "bus/a.go", "func f() {\n" + strings.Repeat("_ = 1\n", functionLinesMax-2) + "}", ""},
	}
}
