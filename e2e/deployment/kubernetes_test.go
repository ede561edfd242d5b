//go:build sdks && kubernetes

package deployment

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/usher-audiences/usher/cluster/testnet"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// releaseWithoutRecord is 0.4.0, whose chart has the number of partitions only in its mapping.
const releaseWithoutRecord = "e60301b4"

// controlPlane is etcd, an API server and the controllers that create pods, on loopback. It has no
// kubelet, so pods are admitted but never run.
type controlPlane struct{ dir string }

const kubeconfig = `{apiVersion: v1, kind: Config, current-context: test,
  contexts: [{name: test, context: {cluster: test, user: admin}}],
  clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: certs/apiserver.crt}}],
  users: [{name: admin, user: {token: %s}}]}`

func startControlPlane(t *testing.T) controlPlane {
	t.Helper()
	k := controlPlane{dir: t.TempDir()}
	store, peer, api := "http://"+testnet.FreeAddress(t), "http://"+testnet.FreeAddress(t), testnet.FreeAddress(t)
	token := rand.Text()
	key := must(x509.MarshalECPrivateKey(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))))
	k.write(t, "accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: key})))
	k.write(t, "tokens.csv", token+",admin,1,system:masters\n")
	k.write(t, "kubeconfig", fmt.Sprintf(kubeconfig, api, token))
	host, port, err := net.SplitHostPort(api)
	testutil.Must(t, err)

	program.Start(t, k.command("etcd", "--data-dir=etcd", "--listen-client-urls="+store, "--advertise-client-urls="+store,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer))
	server := container{Program: program.Start(t, k.command("kube-apiserver", "--etcd-servers="+store,
		"--bind-address="+host, "--advertise-address="+host, "--secure-port="+port, "--endpoint-reconciler-type=none",
		"--cert-dir=certs", "--token-auth-file=tokens.csv", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/24",
		"--service-account-issuer=test", "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key"))}
	server.await(t, "readiness", func() bool { return k.command("kubectl", "get", "--raw=/readyz").Run() == nil })
	program.Start(t, k.command("kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false",
		"--controllers=serviceaccount,statefulset,deployment,replicaset"))
	return k
}

func (k controlPlane) write(t *testing.T, name, text string) {
	t.Helper()
	testutil.Must(t, os.WriteFile(filepath.Join(k.dir, name), []byte(text), 0o600))
}

// command runs a program with its server named in its arguments, so that no setting of the user can select another.
func (k controlPlane) command(name string, args ...string) *exec.Cmd {
	if name == "kubectl" || name == "helm" {
		args = append([]string{"--kubeconfig=kubeconfig"}, args...)
	}
	cmd := exec.Command(must(filepath.Abs("../../bin/kubernetes/bin/"+name)), args...)
	cmd.Dir = k.dir
	cmd.Env = []string{"HOME=" + k.dir}
	return cmd
}

// namespace runs commands in a namespace that enforces the restricted level.
type namespace struct {
	controlPlane
	t    *testing.T
	name string
}

func (k controlPlane) namespace(t *testing.T, name string) namespace {
	t.Helper()
	n := namespace{k, t, name}
	n.run("kubectl create namespace " + name)
	n.run("kubectl label namespace " + name + " pod-security.kubernetes.io/enforce=restricted")
	testutil.Eventually(t, func() error {
		if out, _ := n.try("kubectl run unrestricted --image=usher --dry-run=server"); !strings.Contains(out, `violates PodSecurity "restricted`) {
			return fmt.Errorf("a pod without restrictions: got %q, want a refusal", out)
		}
		return nil
	})
	return n
}

func (n namespace) try(line string) (string, error) {
	words := append(strings.Fields(line), "--namespace="+n.name)
	out, err := n.command(words[0], words[1:]...).CombinedOutput()
	return string(out), err
}

func (n namespace) run(line string) string {
	n.t.Helper()
	out, err := n.try(line)
	if err != nil {
		n.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return out
}

// wantRefusal checks that a command fails with a reason, and changes nothing.
func (n namespace) wantRefusal(line, reason string) {
	n.t.Helper()
	const state = "kubectl get configmaps,secrets,statefulsets -o jsonpath={..data}{..args}"
	before := n.run(state)
	if out, err := n.try(line); err == nil || !strings.Contains(out, reason) {
		n.t.Errorf("%s: got %v, want a refusal with %q\n%s", line, err, reason, out)
	}
	if n.run(state) != before {
		n.t.Errorf("%s changed the installation", line)
	}
}

// awaitAdmission waits until the controllers have created new pods from the current templates.
func (n namespace) awaitAdmission(tag string) {
	n.t.Helper()
	n.run("kubectl delete replicasets,pods --all")
	n.run("kubectl delete pods --all")
	testutil.Eventually(n.t, func() error {
		got := n.run("kubectl get pods -o custom-columns=:.spec.containers[0].name,:.spec.containers[0].image")
		words := strings.Join(strings.Fields(got), " ")
		for _, component := range []string{"node", "gateway"} {
			if strings.Count(words, component+" usher:"+tag) != 2 {
				return fmt.Errorf("pods: got %q, want two of each with the tag %s\n%s", words, tag, n.run("kubectl get events"))
			}
		}
		return nil
	})
}

func (n namespace) secrets() string {
	n.t.Helper()
	data := n.run("kubectl get secrets usher-passwords usher-secrets-key -o jsonpath={..data}")
	if got := strings.Count(data, `"USHER_`); got != 8 {
		n.t.Fatalf("generated secrets: got %d, want 8", got)
	}
	return data
}

func (n namespace) wantSecrets(want string) {
	n.t.Helper()
	if got := n.secrets(); got != want {
		n.t.Errorf("secrets: got %s, want %s", got, want)
	}
}

func releasedChart(t *testing.T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	testutil.Must(t, program.CheckOut("../..", commit, dir))
	return filepath.Join(dir, "deploy", "helm", "usher")
}

func TestKubernetes(t *testing.T) {
	t.Parallel()
	k := startControlPlane(t)
	testutil.Must(t, os.Symlink(must(filepath.Abs(chart)), filepath.Join(k.dir, "current")))
	testutil.Must(t, os.Symlink(releasedChart(t, releaseWithoutRecord), filepath.Join(k.dir, "released")))
	for _, first := range []string{"current", "released"} {
		t.Run("upgrade from "+first, func(t *testing.T) { checkUpgrade(k.namespace(t, first), first) })
	}
	t.Run("reinstall", func(t *testing.T) { checkReinstall(k.namespace(t, "reinstall")) })
	t.Run("nats", func(t *testing.T) { checkNATSAdmission(k.namespace(t, "nats")) })
	t.Run("apply", func(t *testing.T) { checkApply(k.namespace(t, "apply")) })
}

func checkUpgrade(n namespace, first string) {
	n.run("helm install usher ./" + first + " --set image.tag=old")
	n.awaitAdmission("old")
	secrets := n.secrets()
	const reason = "partitions is 16, but this installation has 64"
	n.wantRefusal("helm upgrade usher ./current --set partitions=16", reason)
	n.wantRefusal("helm upgrade usher ./current --set partitions=16,nats.configMap=renamed", reason)
	n.run("helm upgrade usher ./current --set image.tag=new")
	n.awaitAdmission("new")
	n.wantSecrets(secrets)
	n.wantRefusal("helm upgrade usher ./current --set partitions=16", reason)
}

// checkReinstall also follows the refusal's remedy.
func checkReinstall(n namespace) {
	n.run("helm install usher ./current --set partitions=16")
	secrets := n.secrets()
	const reason = "partitions is 64, but this installation has 16"
	n.wantRefusal("helm upgrade usher ./current --set image.tag=new", reason) // which resets the other values
	n.run("helm uninstall usher")
	n.wantRefusal("helm install usher ./current", reason)
	n.run("helm install usher ./current --set partitions=16")
	n.wantSecrets(secrets)

	refusal, _ := n.try("helm upgrade usher ./current --set partitions=8")
	_, remedy, _ := strings.Cut(refusal, "first run: ")
	n.run(remedy)
	n.run("helm upgrade usher ./current --set partitions=8")
}

// checkNATSAdmission creates a pod with the containers of the official NATS chart, which is not installed here. As
// that chart does, it merges each section's `merge` into its object.
func checkNATSAdmission(n namespace) {
	var values map[string]any
	testutil.Must(n.t, yaml.Unmarshal(must(os.ReadFile("../../deploy/helm/nats-values.yaml")), &values))
	merged := func(section string) map[string]any {
		settings, _ := values[section].(map[string]any)
		merge, _ := settings["merge"].(map[string]any)
		return merge
	}
	var containers []any
	for name, section := range map[string]string{"nats": "container", "reloader": "reloader", "prom-exporter": "promExporter"} {
		container := map[string]any{"name": name, "image": name}
		maps.Copy(container, merged(section))
		containers = append(containers, container)
	}
	spec := map[string]any{"containers": containers, "shareProcessNamespace": true}
	podSettings, _ := merged("podTemplate")["spec"].(map[string]any)
	maps.Copy(spec, podSettings)
	pod := map[string]any{"apiVersion": "v1", "kind": "Pod", "metadata": map[string]any{"name": "nats-0"}, "spec": spec}
	n.write(n.t, "nats-0.yaml", string(must(yaml.Marshal(pod))))
	n.run("kubectl create -f nats-0.yaml")
}

// checkApply renders the chart without the cluster, so only the API server can refuse.
func checkApply(n namespace) {
	const template = "helm template usher ./current --set passwords.create=false,partitions="
	n.write(n.t, "64.yaml", n.run(template+"64"))
	n.write(n.t, "16.yaml", n.run(template+"16"))
	n.run("kubectl apply -f 64.yaml")
	n.run("kubectl apply --dry-run=server -f 64.yaml")
	n.wantRefusal("kubectl apply --dry-run=server -f 16.yaml", `"usher-partitions" is invalid`)
}
