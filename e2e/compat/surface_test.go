//go:build compat

package compat

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher/internal/testutil"
)

const apidiffVersion = "v0.0.0-20261211212107-2c960c75c82f"

// TestGoAPI fails on an incompatible change to an exported name outside e2e/.
func TestGoAPI(t *testing.T) {
	t.Parallel()
	apidiff := install(t, "golang.org/x/exp/cmd/apidiff", "apidiff", apidiffVersion)
	after := filepath.Join(t.TempDir(), "after")
	mustCommand(t, root, apidiff, "-m", "-w", after, module)
	exempt := regexp.MustCompile(`^- (package ` + regexp.QuoteMeta(module) + `/e2e\b|\./e2e\b|\S*(Version|\.EvaluationOldest): value changed)`)
	eachRelease(t, func(t *testing.T, r *release) {
		before, moved := filepath.Join(t.TempDir(), "before"), movedPackages(r)
		mustCommand(t, relocate(t, r.source.path(t)), apidiff, "-m", "-w", before, module)
		for line := range strings.Lines(mustCommand(t, root, apidiff, "-m", "-incompatible", before, after)) {
			if !exempt.MatchString(line) && !isAlias(line, moved) {
				t.Error(strings.TrimSpace(line))
			}
		}
		for from, to := range moved {
			mustCommand(t, r.source.path(t), apidiff, "-w", before, from)
			for line := range strings.Lines(mustCommand(t, root, apidiff, "-allow-internal", "-incompatible", before, to)) {
				if strings.TrimSpace(line) != "" && !isAlias(line, moved) {
					t.Errorf("%s, which %s forwards to: %s", to, from, line)
				}
			}
		}
	})
}

// relocate copies a release's source, and moves the internal packages whose types are part of the
// API to their current paths. apidiff then compares those types instead of their paths.
func relocate(t *testing.T, source string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(source)); err != nil {
		t.Fatal(err)
	}
	for _, to := range []string{"api/ofrep", "ops/demo", "ops/tracing", "server/feed", "source/syncs", "source/traitsync"} {
		from, to := "internal/"+path.Base(to), "internal/"+to
		if _, err := os.Stat(filepath.Join(dir, from)); err != nil {
			continue // not in this release
		}
		mustCommand(t, dir, "mkdir", "-p", path.Dir(to))
		mustCommand(t, dir, "mv", from, to)
		mustCommand(t, dir, "find", ".", "-name", "*.go", "-exec", "sed", "-i.old", fmt.Sprintf(`s|/%s"|/%s"|`, from, to), "{}", "+")
	}
	return dir
}

// movedPackages maps each package of a release whose types have since become aliases to its new
// location. apidiff reports each alias as a change, so TestGoAPI compares the two packages.
func movedPackages(since *release) map[string]string {
	if since != release15 {
		return nil
	}
	return map[string]string{
		module + "/cmd/usher/customer":       module + "/internal/source/traitsync",
		module + "/cmd/usher/customer/table": module + "/internal/source",
		module + "/cmd/usher/demo":           module + "/internal/ops/demo",
		module + "/cmd/usher/feed":           module + "/internal/server/feed",
		module + "/cmd/usher/tracing":        module + "/internal/ops/tracing",
	}
}

// isAlias reports whether a change only replaces types by their namesakes in a new location.
// In the signatures of a forwarding package, apidiff prints both without a package path.
func isAlias(line string, locations map[string]string) bool {
	name, change, changed := strings.Cut(strings.TrimSpace(line), ": changed from ")
	from, to, _ := strings.Cut(change, " to ")
	moved := false
	for old, now := range locations {
		forwarder := strings.HasPrefix(name, "- ."+strings.TrimPrefix(old, module)+".")
		moved = moved || forwarder || strings.Contains(to, now+".")
		from, to = strings.ReplaceAll(from, old+".", ""), strings.ReplaceAll(to, now+".", "")
	}
	return changed && moved && from == to
}

// TestFlags fails if a command or flag is gone, or a flag changed its shorthand,
// its default or whether it takes a value.
func TestFlags(t *testing.T) {
	t.Parallel()
	eachRelease(t, testFlags)
}

func testFlags(t *testing.T, r *release) {
	compared := 0
	for queue := [][]string{nil}; len(queue) > 0; queue = queue[1:] {
		cmd := queue[0]
		for line := range strings.Lines(run(t, r.binary, slices.Concat([]string{"__complete"}, cmd, []string{""})...)) {
			if name, _, isCommand := strings.Cut(line, "\t"); isCommand && name != "help" {
				queue = append(queue, append(slices.Clone(cmd), name))
			}
		}
		now := flags(t, current, cmd)
		for name, want := range flags(t, r.binary, cmd) {
			compared++
			got, ok := now[name]
			if !ok || got.takesValue != want.takesValue || got.byDefault != want.byDefault || want.short != "" && got.short != want.short {
				t.Errorf("usher %s --%s: was %+v, is %+v (exists: %t)", strings.Join(cmd, " "), name, want, got, ok)
			}
		}
	}
	if compared < 300 {
		t.Errorf("compared only %d flags: the help text was not parsed", compared)
	}
}

type flagSpec struct {
	short, byDefault string
	takesValue       bool
}

var flagLine = regexp.MustCompile(`(?m)^  (?:-(\w), |    )--([\w-]+)( \S+)?.*?(?: \(default (.*)\))?$`)

func flags(t *testing.T, usher artifact, cmd []string) map[string]flagSpec {
	t.Helper()
	_, help, _ := strings.Cut(run(t, usher, append(slices.Clone(cmd), "--help")...), "\nFlags:\n")
	if strings.Contains(help, "usher help connection") { // it lists the flags that the command's help omits
		help = run(t, usher, "help", "connection") + help
	}
	help = regexp.MustCompile(`\n {8,}`).ReplaceAllString(help, " ") // joins wrapped lines
	all := make(map[string]flagSpec)
	for _, m := range flagLine.FindAllStringSubmatch(help, -1) {
		all[m[2]] = flagSpec{short: m[1], takesValue: m[3] != "", byDefault: m[4]}
	}
	return all
}

// TestRoutes sends the same requests to both builds and compares the statuses.
func TestRoutes(t *testing.T) {
	t.Parallel()
	eachRelease(t, func(t *testing.T, r *release) {
		before, after := statuses(t, r.binary, r), statuses(t, current, r)
		for route, want := range before {
			if want == http.StatusNotFound || want == http.StatusMethodNotAllowed {
				t.Errorf("%s: the release responds %d, so the request tests nothing", route, want)
			}
			if after[route] != want {
				t.Errorf("%s: status %d, was %d", route, after[route], want)
			}
		}
	})
}

// campaignRoutes needed the scope admin up to 0.3.0. They still do, except for a destination on a channel, which
// those releases could not store.
func campaignRoutes() []string {
	const one = "/v1/destinations/{name}/"
	return []string{"/v1/destinations/preview", one + "pause", one + "resume", one + "skip", one + "test"}
}

// TestRouteScopes fails if a route of the node's listener is gone or needs another scope.
// The first release has no such table.
func TestRouteScopes(t *testing.T) {
	t.Parallel()
	now := slices.Collect(strings.Lines(readFile(t, root, "internal/server/console/testdata/routes.txt")))
	eachReleaseSince(t, release16, func(t *testing.T, r *release) {
		console := "internal/server/console"
		if r == release16 {
			console = "internal/console"
		}
		for route := range strings.Lines(readFile(t, r.source.path(t), console, "testdata/routes.txt")) {
			path, _, _ := strings.Cut(route, " ")
			if slices.Contains(campaignRoutes(), path) {
				route = strings.Replace(route, " admin", " edit", 1)
			}
			if !slices.Contains(now, route) {
				t.Errorf("no longer served: %s", route)
			}
		}
	})
}

// statuses requests a release's routes from a build.
func statuses(t *testing.T, usher artifact, of *release) map[string]int {
	t.Helper()
	n := serveData(t, usher, t.TempDir())
	defer n.stop(t)
	n.run(t, "apply", audiences)
	n.run(t, "publish", "ann", `{"event": "Viewed"}`)
	awaitMembers(t, connect(t, n), "viewer", "ann")
	key := strings.TrimSpace(n.run(t, "keys", "create", "site", "--public"))
	got := make(map[string]int)
	try := func(method, base, key, body, paths string) {
		for path := range strings.FieldsSeq(paths) {
			got[method+" "+path] = request(t, method, base+strings.Replace(path, "KEY", key, 1), key, body)
		}
	}
	try(http.MethodGet, n.http, "", "", `/ /healthz /readyz /metrics /v1/audiences /v1/audiences/viewer
		/v1/audiences/viewer/members /v1/audiences/viewer/members/ann /console/v1/audiences /console/live
		/console/audiences /console/definition?key=viewer /console/session /console/words /console/recipes`)
	try(http.MethodPost, n.http, "", `{}`, `/v1/catalog /v1/cost /v1/doctor /v1/events /v1/preview /v1/sizes /v1/status
		/console/check /console/change/apply /console/change/delete`)
	try(http.MethodPost, n.http, "", `{"key": "ann"}`, `/v1/session /v1/timeline`)
	try(http.MethodPost, n.http, "", `{"audience": "viewer"}`, `/v1/members /v1/versions`)
	try(http.MethodPost, n.http, "", `{"audience": "viewer", "key": "ann"}`, `/v1/explain`)
	try(http.MethodPost, n.http, "", `not JSON`, `/console/session`)
	try(http.MethodDelete, n.http, "", "", `/console/session`)

	const event = `{"type": "track", "event": "Viewed", "userId": "bo", "anonymousId": "a1", "previousId": "a1", "groupId": "g"}`
	try(http.MethodPost, n.gateway, key, `{"batch": [`+event+`]}`, `/v1/batch /v1/b /v1/import /v1/m`)
	for _, call := range []string{"track", "page", "screen", "identify", "group", "alias"} {
		try(http.MethodPost, n.gateway, key, event, fmt.Sprintf("/v1/%s /v1/%s /api/s/%[1]s", call, call[:1]))
	}
	try(http.MethodPost, n.gateway, key, `{"anonymousId": "0b8f6c1e-52d3-4c7a-9e41-7a3d5f2b8c90"}`, `/v1/me/token`)
	try(http.MethodGet, n.gateway, key, "", `/v1/projects/KEY/settings /sourceConfig /v1/usher.js /v1/me/stream`)
	if of != release15 {
		tryLaterRoutes(t, n, of, key, try)
	}
	return got
}

// tryLaterRoutes requests the routes that were added after the first release.
func tryLaterRoutes(t *testing.T, n *node, of *release, key string, try func(method, base, key, body, paths string)) {
	t.Helper()
	const visitor = `{"context": {"targetingKey": "0b8f6c1e-52d3-4c7a-9e41-7a3d5f2b8c90"}}`
	try(http.MethodGet, n.gateway, "", "", `/v1/plugin.js`)
	try(http.MethodPost, n.gateway, key, visitor, `/ofrep/v1/evaluate/flags`)
	admin := strings.TrimSpace(n.run(t, "tokens", "create", "admin", "--scope", "admin"))
	try(http.MethodPost, n.http, admin, visitor, `/ofrep/v1/evaluate/flags/viewer`)
	try(http.MethodGet, n.http, admin, "", `/v1/accounts /v1/audiences/viewer/export /v1/audit /v1/definitions
		/v1/definitions/viewer /v1/destinations /v1/keys /v1/openapi.json /v1/placeholders /v1/profiles/ann
		/v1/resources/destination /v1/sync-sources /v1/syncs /v1/tokens`)
	try(http.MethodPost, n.http, admin, `{"keys": ["bo"]}`, `/v1/deliveries /v1/erasures /v1/erasures/lift`)
	try(http.MethodPost, n.http, admin, `{"name": "new", "scope": "read"}`, `/v1/tokens`)
	try(http.MethodPost, n.http, admin, `{"name": "new"}`, `/v1/keys`)
	try(http.MethodPatch, n.http, admin, `{"rate": 5}`, `/v1/keys/new`)
	try(http.MethodPut, n.http, admin, `{"role": "reader"}`, `/v1/accounts/new`)
	try(http.MethodPut, n.http, admin, `{"text": "ann"}`, `/v1/lists/new`)
	try(http.MethodDelete, n.http, admin, "", `/v1/tokens/new /v1/keys/new /v1/accounts/new /v1/definitions/new`)
	if of == release16 {
		return
	}

	try(http.MethodPut, n.http, admin, `{"value": "0123456789abcdef", "hosts": ["crm.example"]}`, `/v1/secrets/new`)
	try(http.MethodGet, n.http, admin, "", `/v1/secrets /v1/audiences/viewer/funnel`)
	try(http.MethodDelete, n.http, admin, "", `/v1/secrets/new`)
	try(http.MethodPost, n.http, admin, `{}`, `/v1/find`)
	if of.evaluation >= release18.evaluation {
		try(http.MethodGet, n.http, admin, "", `/v1/resources/channel`)
	}
	if of.evaluation >= release19.evaluation {
		try(http.MethodGet, n.http, admin, "", `/v1/channels`)
		try(http.MethodPost, n.http, admin, `{"addresses": ["a@shop.example"]}`, `/v1/suppressions /v1/suppressions/search`)
	}
	if of.evaluation >= release20.evaluation {
		try(http.MethodGet, n.http, admin, "", `/v1/consumers`)
	}
}

// TestOpenAPI fails if a documented path, parameter, response or field is gone
// or has another type.
func TestOpenAPI(t *testing.T) {
	t.Parallel()
	eachRelease(t, func(t *testing.T, r *release) {
		before, after := readFile(t, r.source.path(t), "docs/openapi.yaml"), readFile(t, root, "docs/openapi.yaml")
		for _, lost := range missing("openapi", decode(t, before), decode(t, after)) {
			t.Error(lost)
		}
	})
}

// decode parses a stream of YAML documents.
func decode(t *testing.T, text string) any {
	t.Helper()
	var docs []any
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var doc any
		err := decoder.Decode(&doc)
		if errors.Is(err, io.EOF) && len(docs) == 1 {
			return docs[0]
		}
		if errors.Is(err, io.EOF) && len(docs) > 1 {
			return docs
		}
		testutil.Must(t, err)
		docs = append(docs, doc)
	}
}

// missing lists the parts of before that after lacks. It ignores additions and prose.
func missing(path string, before, after any) (lost []string) {
	switch before := before.(type) {
	case map[string]any:
		after, _ := after.(map[string]any)
		for key, value := range before {
			_, isText := value.(string)
			if isText && slices.Contains([]string{"description", "summary", "title", "version"}, key) {
				continue
			}
			if now, ok := after[key]; ok {
				lost = append(lost, missing(path+"."+key, value, now)...)
			} else {
				lost = append(lost, path+"."+key+" is gone")
			}
		}
	case []any:
		after, _ := after.([]any)
		for _, value := range before {
			if !slices.ContainsFunc(after, func(now any) bool { return missing(path, value, now) == nil }) {
				lost = append(lost, fmt.Sprintf("%s lost %v", path, value))
			}
		}
	default:
		if slices.ContainsFunc(campaignRoutes(), func(route string) bool { return path == "openapi.paths."+route+".post.x-scope" }) {
			before = "edit"
		}
		if before != after {
			lost = append(lost, fmt.Sprintf("%s is %v, was %v", path, after, before))
		}
	}
	return lost
}

// TestJSONFields fails if a struct lost a JSON field. It covers what OpenAPI does
// not: NATS messages, stored records and the output of --json. A struct may be
// renamed or moved.
func TestJSONFields(t *testing.T) {
	t.Parallel()
	eachRelease(t, testJSONFields)
}

func testJSONFields(t *testing.T, r *release) {
	before, after := jsonStructs(t, r.source.path(t)), jsonStructs(t, root)
	if len(before) < 100 {
		t.Fatalf("found only %d structs with JSON fields", len(before))
	}
	for _, old := range before {
		ofNATS := []string{"[error state]", "[seq filter]", "[seq no_erase]", "[batch max_bytes expires idle_heartbeat]"}
		if strings.HasPrefix(old.file, "bus/") && slices.Contains(ofNATS, fmt.Sprint(old.fields)) { // its API, not Usher's
			continue
		}
		candidates := after
		if i := slices.IndexFunc(after, func(s jsonStruct) bool { return s.name == old.name }); i >= 0 && old.name != "" {
			candidates = slices.DeleteFunc(slices.Clone(after), func(s jsonStruct) bool { return s.name != old.name })
		}
		if !slices.ContainsFunc(candidates, func(s jsonStruct) bool { return missing("", old.fields, s.fields) == nil }) {
			t.Errorf("%s: no struct %s has all of the JSON fields %v", old.file, old.name, old.fields)
		}
	}
}

type jsonStruct struct {
	file, name string // name is package.Type, or empty for an anonymous struct
	fields     []any
	embeds     []string // the structs of its package whose fields it has too
}

// eachSourceFile parses the production code below dir. Paths are relative to it.
func eachSourceFile(t *testing.T, dir string, visit func(path string, file *ast.File)) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{"e2e", "bin", "testdata", "node_modules", ".git"}, entry.Name()) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		visit(strings.TrimPrefix(path, dir+"/"), file)
		return nil
	})
	testutil.Must(t, err)
}

func jsonStructs(t *testing.T, dir string) (all []jsonStruct) {
	t.Helper()
	eachSourceFile(t, dir, func(path string, file *ast.File) {
		names := make(map[ast.Node]string)
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.TypeSpec:
				names[node.Type] = file.Name.Name + "." + node.Name.Name
			case *ast.StructType:
				if fields := jsonFields(node); fields != nil {
					all = append(all, jsonStruct{file: path, name: names[node], fields: fields, embeds: embeddedStructs(file, node)})
				}
			}
		}
	})
	for i := range all {
		for _, other := range all {
			if slices.Contains(all[i].embeds, other.name) {
				all[i].fields = append(all[i].fields, other.fields...)
			}
		}
	}
	return all
}

func embeddedStructs(file *ast.File, s *ast.StructType) (names []string) {
	for _, field := range s.Fields.List {
		if typ, ok := field.Type.(*ast.Ident); ok && field.Names == nil && field.Tag == nil {
			names = append(names, file.Name.Name+"."+typ.Name)
		}
	}
	return names
}

func jsonFields(s *ast.StructType) (names []any) {
	for _, field := range s.Fields.List {
		if field.Tag == nil {
			continue
		}
		tag, _ := strconv.Unquote(field.Tag.Value) // the parser has validated the literal
		if name, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}
