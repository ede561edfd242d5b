//go:build sdks

package deployment

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

const chart = "../../deploy/helm/usher"

type probe struct {
	Get      struct{ Path, Port string } `yaml:"httpGet"`
	Period   int                         `yaml:"periodSeconds"`
	Failures int                         `yaml:"failureThreshold"`
}

// manifest has the fields of Kubernetes objects that the tests use.
type manifest struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Replicas *int
		Template struct {
			Spec struct {
				Containers []podContainer
				Account    string `yaml:"serviceAccountName"`
			}
		}
	}
}

type podContainer struct {
	Args []string
	Env  []struct {
		Name, Value string
		From        struct {
			Secret struct{ Name, Key string } `yaml:"secretKeyRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name   string
		Number int `yaml:"containerPort"`
	}
	Startup   probe `yaml:"startupProbe"`
	Readiness probe `yaml:"readinessProbe"`
}

// release is a rendered chart, by KIND/NAME.
type release map[string]manifest

// render lints and renders the chart, which contacts no cluster.
func render(t *testing.T, settings string) release {
	t.Helper()
	var out []byte
	for _, args := range [][]string{{"lint", "--strict"}, {"template", "usher"}} {
		var stderr bytes.Buffer
		helm := exec.Command("../../bin/helm", append(args, chart, "--set", settings)...)
		helm.Env, helm.Stderr = []string{"HOME=" + t.TempDir()}, &stderr
		var err error
		if out, err = helm.Output(); err != nil {
			t.Fatalf("helm %s: %v (`make deployment` installs it)\n%s%s", args, err, out, &stderr)
		}
	}
	r := make(release)
	for decoder := yaml.NewDecoder(bytes.NewReader(out)); ; {
		var m manifest
		if err := decoder.Decode(&m); errors.Is(err, io.EOF) {
			return r
		} else if err != nil {
			t.Fatal(err)
		}
		r[m.Kind+"/"+m.Metadata.Name] = m
	}
}

func (r release) secret(name string) map[string]string {
	values := make(map[string]string)
	for key, encoded := range r["Secret/"+name].Data {
		values[key] = string(must(base64.StdEncoding.DecodeString(encoded)))
	}
	return values
}

// expand replaces $(NAME) as Kubernetes does.
func expand(text string, env map[string]string) string {
	for name, value := range env {
		text = strings.ReplaceAll(text, "$("+name+")", value)
	}
	return text
}

// startPod runs a workload's container and waits for its probes.
func (r release) startPod(t *testing.T, n network, workload, pod string) container {
	t.Helper()
	spec := r[workload].Spec.Template.Spec.Containers[0]
	env := make(map[string]string)
	for _, v := range spec.Env {
		env[v.Name] = v.Value + r.secret(v.From.Secret.Name)[v.From.Secret.Key]
	}
	env["POD_NAME"] = pod
	args := strings.ReplaceAll(strings.Join(spec.Args, " "), "=/local-copy/", "="+t.TempDir()+"/") // the pod's volume
	c := n.start(t, pod, must(build()), strings.Fields(expand(args, env)), env)
	ports := make(map[string]string)
	for _, port := range spec.Ports {
		ports[port.Name] = n[fmt.Sprintf("%s:%d", pod, port.Number)]
	}
	for _, p := range []probe{spec.Startup, spec.Readiness} {
		c.awaitOK(t, "http://"+ports[p.Get.Port]+p.Get.Path)
	}
	return c
}

// natsValues is the part of nats-values.yaml that ends up in a server's configuration.
type natsValues struct {
	Config struct {
		Cluster struct {
			Replicas int
			Merge    map[string]any
		}
		JetStream struct{ Merge map[string]any }
		Merge     map[string]any
	}
	Container struct {
		Image struct{ Tag string }
		Env   map[string]string
		Merge struct {
			From []struct {
				Secret struct{ Name string } `yaml:"secretRef"`
			} `yaml:"envFrom"`
		}
		Patch []struct {
			Value struct {
				Path string `yaml:"mountPath"`
			}
		}
	}
	Pod struct {
		Patch []struct {
			Value struct {
				ConfigMap struct{ Name string } `yaml:"configMap"`
			}
		}
	} `yaml:"podTemplate"`
}

// config follows the rules by which the official chart documents its merge values.
func (v *natsValues) config(pod, store string) string {
	config := map[string]any{"server_name": pod, "listen": "0.0.0.0:4222"}
	cluster, jetStream := map[string]any{"name": "nats", "listen": "0.0.0.0:6222"}, map[string]any{"store_dir": store}
	maps.Copy(cluster, v.Config.Cluster.Merge)
	maps.Copy(jetStream, v.Config.JetStream.Merge)
	maps.Copy(config, v.Config.Merge)
	config["cluster"], config["jetstream"] = cluster, jetStream
	text := string(must(json.MarshalIndent(config, "", "  ")))
	text = regexp.MustCompile(`"\\u003c\\u003c (.*) \\u003e\\u003e"`).ReplaceAllString(text, "$1")
	return regexp.MustCompile(`"\w*\$include": "(.*)",?`).ReplaceAllString(text, "include $1;")
}

func (r release) startNATS(t *testing.T, n network) {
	t.Helper()
	var v natsValues
	if err := yaml.Unmarshal(must(os.ReadFile("../../deploy/helm/nats-values.yaml")), &v); err != nil {
		t.Fatal(err)
	}
	checkServerVersion(t, v.Container.Image.Tag)
	env := r.secret(v.Container.Merge.From[0].Secret.Name)
	for name, value := range v.Container.Env {
		env[name] = expand(value, env)
	}
	for i := range v.Config.Cluster.Replicas {
		root, pod := t.TempDir(), fmt.Sprintf("nats-%d", i)
		host := pod + ".nats-headless"
		files := map[string]string{"/etc/nats-config/nats.conf": n.localize(t, host, v.config(pod, root+"/data"))}
		for name, text := range r["ConfigMap/"+v.Pod.Patch[0].Value.ConfigMap.Name].Data {
			files[v.Container.Patch[0].Value.Path+"/"+name] = text
		}
		for path, text := range files {
			if err := errors.Join(os.MkdirAll(filepath.Dir(root+path), 0o700), os.WriteFile(root+path, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		server := n.start(t, host, natsServer(), []string{"--config", root + "/etc/nats-config/nats.conf"}, env)
		server.Await(t, server.Err, "Server is ready")
	}
}

func TestHelmChart(t *testing.T) {
	t.Parallel()
	r, n := render(t, "partitions=4,gateway.noticeSeconds=0"), network{}
	r.startNATS(t, n)
	first, second := r.startPod(t, n, "StatefulSet/usher", "usher-0"), r.startPod(t, n, "StatefulSet/usher", "usher-1")
	gateway := r.startPod(t, n, "Deployment/usher-gateway", "gateway")
	checkEventPath(t, first, n["gateway:8080"], "ada")
	first.awaitOK(t, "http://"+n["usher-0:8081"]+"/metrics")
	gateway.awaitOK(t, "http://"+n["gateway:9090"]+"/metrics")
	if got := status(http.MethodGet, "http://"+n["usher-0:8081"]+"/v1/audiences", ""); got != http.StatusUnauthorized {
		t.Errorf("a request without credentials: status %d, want 401", got)
	}
	first.stop(t)
	checkEventPath(t, second, n["gateway:8080"], "ben")
	gateway.stop(t)
}

func TestHelmOptions(t *testing.T) {
	t.Parallel()
	r := render(t, "gateway.replicas=0,passwords.create=false,serviceMonitor.enabled=true,serviceMonitor.labels.release=a,"+
		"nats.tlsSecret=tls,nats.clientCertificate=true,node.args={--pprof},node.env[0].name=TZ,node.env[0].value=UTC,"+
		"node.volumes[0].name=v,node.volumeMounts[0].name=v,node.startupSeconds=3600,node.serviceAccountName=reader")
	if got := r["StatefulSet/usher"].Spec.Template.Spec.Account; got != "reader" {
		t.Errorf("the service account is %q, want reader", got)
	}
	if p := r["StatefulSet/usher"].Spec.Template.Spec.Containers[0].Startup; p.Period*p.Failures != 3600 {
		t.Errorf("the startup probe is %+v, want 3600 s in all", p)
	}
	for name, want := range map[string]bool{
		"ServiceMonitor/usher": true, "PodDisruptionBudget/usher-node": true, "Deployment/usher-gateway": false, "Secret/usher-passwords": false,
	} {
		if _, got := r[name]; got != want {
			t.Errorf("%s is rendered: %v, want %v", name, got, want)
		}
	}
	node := fmt.Sprint(r["StatefulSet/usher"].Spec.Template.Spec.Containers)
	for _, want := range []string{"--pprof", "TZ UTC", "USHER_TLS_CA", "USHER_TLS_KEY"} {
		if !strings.Contains(node, want) {
			t.Errorf("the node lacks %s: %s", want, node)
		}
	}
}

func TestHelmLeavesReplicasToAnAutoscaler(t *testing.T) {
	t.Parallel()
	r := render(t, "node.replicas=null,gateway.replicas=auto")
	for _, name := range []string{"StatefulSet/usher", "Deployment/usher-gateway"} {
		if got, rendered := r[name]; !rendered || got.Spec.Replicas != nil {
			t.Errorf("%s: got %+v, want it without replicas", name, got)
		}
	}
	if _, rendered := render(t, "gateway.replicas=null")["Deployment/usher-gateway"]; rendered {
		t.Error("null replicas: got a gateway, want none")
	}
	if got := render(t, "node.replicas=0")["StatefulSet/usher"].Spec.Replicas; got == nil || *got != 0 {
		t.Errorf("scaled to zero: got the replicas %v, want 0", got)
	}
}

func TestHelmRefusesMistakes(t *testing.T) {
	t.Parallel()
	for setting, named := range map[string]string{
		`image.tag=1.10`: "tag", `node.replica=3`: "replica", `partition=16`: "partition", `passwords.create="false"`: "create",
	} {
		helm := exec.Command("../../bin/helm", "template", "usher", chart, "--set-json", setting)
		helm.Env = []string{"HOME=" + t.TempDir()}
		out, err := helm.CombinedOutput()
		if _, reason, _ := strings.Cut(string(out), "schema"); err == nil || !strings.Contains(reason, named) {
			t.Errorf("%s: %v, want a schema error that names %s\n%.500s", setting, err, named, out)
		}
	}
}
