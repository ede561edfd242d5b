//go:build sdks

package deployment

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestComposeCluster(t *testing.T) {
	t.Parallel()
	var compose struct {
		Services map[string]struct {
			Image                      string
			Profiles, Command, Volumes []string
			Environment                map[string]*string
		}
	}
	variable := regexp.MustCompile(`\$\{(\w+):[^}]*\}`) // each password is its variable's name
	if err := yaml.Unmarshal(variable.ReplaceAll(must(os.ReadFile("../../deploy/compose.yaml")), []byte("$1")), &compose); err != nil {
		t.Fatal(err)
	}
	n, running := network{}, make(map[string]container)
	for name, service := range compose.Services {
		if !slices.Contains(service.Profiles, "cluster") {
			continue
		}
		var paths []string
		for _, volume := range service.Volumes {
			parts, local := strings.Split(volume, ":"), t.TempDir()
			if strings.HasPrefix(volume, "./") {
				local = filepath.Join("..", "..", "deploy", parts[0])
			}
			paths = append(paths, parts[1], local)
		}
		mounted := strings.NewReplacer(paths...)
		env := make(map[string]string)
		for key, value := range service.Environment {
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
		if service.Image != "" {
			binary = natsServer()
			checkServerVersion(t, service.Image)
		}
		running[name] = n.start(t, name, binary, strings.Fields(mounted.Replace(strings.Join(service.Command, " "))), env)
	}
	for _, node := range []string{"node1", "node2"} {
		running[node].awaitOK(t, "http://"+n[node+":8081"]+"/readyz")
	}
	checkEventPath(t, running["node1"], n["gateway:8080"], "ada")
}

// checkServerVersion checks that an image has the NATS version that the tests run.
func checkServerVersion(t *testing.T, image string) {
	t.Helper()
	version := strings.TrimSuffix(strings.TrimPrefix(image, "nats:"), "-alpine")
	if !strings.Contains(natsServer(), "-v"+version+"-") {
		t.Errorf("the image %s differs from the server in go.mod", image)
	}
}
