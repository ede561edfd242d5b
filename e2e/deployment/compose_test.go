//go:build sdks

package deployment

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher/internal/testutil"
)

// service has the fields of a Compose service that the tests use.
type service struct {
	Image                      string
	Profiles, Command, Volumes []string
	Environment                map[string]*string
	Healthcheck                struct{ Test []string }
	DependsOn                  map[string]struct{ Condition string } `yaml:"depends_on"`
}

func readServices(t *testing.T) map[string]service {
	t.Helper()
	var compose struct{ Services map[string]service }
	variable := regexp.MustCompile(`\$\{(\w+):[^}]*\}`) // each password is its variable's name
	testutil.Must(t, yaml.Unmarshal(variable.ReplaceAll(must(os.ReadFile("../../deploy/compose.yaml")), []byte("$1")), &compose))
	return compose.Services
}

func (s service) start(t *testing.T, n network, name string) container {
	t.Helper()
	var paths []string
	for _, volume := range s.Volumes {
		parts, local := strings.Split(volume, ":"), t.TempDir()
		if strings.HasPrefix(volume, "./") {
			local = filepath.Join("..", "..", "deploy", parts[0])
		}
		paths = append(paths, parts[1], local)
	}
	mounted := strings.NewReplacer(paths...)
	env := make(map[string]string)
	for key, value := range s.Environment {
		if value != nil {
			env[key] = mounted.Replace(*value)
		} else if key != "TZ" {
			env[key] = key
		}
	}
	if key := env["USHER_SECRETS_KEY"]; key != "" {
		env["USHER_SECRETS_KEY"] = key + key // a key has at least 32 characters
	}
	binary := must(build())
	if s.Image != "" {
		binary = natsServer()
		checkServerVersion(t, s.Image)
	}
	return n.start(t, name, binary, strings.Fields(mounted.Replace(strings.Join(s.Command, " "))), env)
}

// check returns the command of the service's health check.
func (s service) check(t *testing.T, n network, name string) (command []string) {
	for _, word := range s.Healthcheck.Test[1:] {
		command = append(command, n.localize(t, name, word))
	}
	return command
}

// TestComposeCluster starts the services in the order of depends_on, each group once the one before is healthy.
func TestComposeCluster(t *testing.T) {
	t.Parallel()
	services, n, running := readServices(t), network{}, make(map[string]container)
	var before []string
	for _, group := range [][]string{{"n1", "n2", "n3"}, {"node1", "node2"}, {"gateway"}} {
		for _, name := range group {
			if got := slices.Sorted(maps.Keys(services[name].DependsOn)); !slices.Equal(got, before) {
				t.Errorf("%s depends on %q, want %q", name, got, before)
			}
			running[name] = services[name].start(t, n, name)
			if name == "n1" {
				running[name].Await(t, running[name].Err, "Server is ready")
				if running[name].isHealthy(services[name].check(t, n, name)) {
					t.Error("a server without its cluster is healthy")
				}
			}
		}
		for _, name := range group {
			running[name].awaitHealthy(t, services[name].check(t, n, name))
		}
		before = group
	}
	checkEventPath(t, running["node1"], n["gateway:8080"], "ada")

	for _, name := range []string{"n1", "n2", "n3"} {
		running[name].Kill(t)
	}
	for _, name := range []string{"node1", "gateway"} {
		running[name].await(t, "a failed health check", func() bool { return !running[name].isHealthy(services[name].check(t, n, name)) })
	}
}

func TestEveryServiceHasAHealthCheck(t *testing.T) {
	t.Parallel()
	var image []string
	found := regexp.MustCompile(`(?m)^HEALTHCHECK .* CMD (.*)`).FindSubmatch(must(os.ReadFile("../../deploy/Dockerfile")))
	testutil.Must(t, json.Unmarshal(found[1], &image))
	for name, s := range readServices(t) {
		if test := s.Healthcheck.Test; len(test) < 2 || test[0] != "CMD" {
			t.Errorf("%s: got the check %q, want a command without a shell", name, test)
		} else if s.Image == "" && !slices.Equal(test[1:], image) {
			t.Errorf("%s: got the check %q, want the image's, %q", name, test[1:], image)
		}
		for other, dependency := range s.DependsOn {
			if dependency.Condition != "service_healthy" {
				t.Errorf("%s waits for %s until %q, want service_healthy", name, other, dependency.Condition)
			}
		}
	}
}

// checkServerVersion checks that an image has the NATS version that the tests run.
func checkServerVersion(t *testing.T, image string) {
	t.Helper()
	version := strings.TrimSuffix(strings.TrimPrefix(image, "nats:"), "-alpine")
	if !strings.Contains(natsServer(), "-v"+version+"-") {
		t.Errorf("the image %s differs from the server in go.mod", image)
	}
}
