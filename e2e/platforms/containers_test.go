//go:build platforms && linux

package platforms

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

const deploymentGuide = "deploy/README.md"

// The three ways publish the same ports, so they run one after another.
func TestContainers(t *testing.T) {
	e := startEngine(t)
	step(t, "image", func(t *testing.T) { checkImage(t, e) })
	step(t, "single node", func(t *testing.T) { checkSingleNode(t, e) })
	step(t, "cluster", func(t *testing.T) { checkCluster(t, e) })
}

func checkImage(t *testing.T, e *engine) {
	build, start, _ := strings.Cut(manualBlock(t, "docs/install.md", "docker build"), "\n")
	start = strings.Replace(start, "docker run ", "docker run --detach --name $NAME ", 1)
	step(t, "start", func(t *testing.T) {
		e.run(t, build)
		e.run(t, start)
		e.await(t, "docker exec $NAME usher health --pid 1")
		followQuickStart(t, e)
	})
	step(t, "restart", func(t *testing.T) {
		e.run(t, "docker restart $NAME")
		awaitMembers(t, e, "u_42")
	})
	step(t, "backup", func(t *testing.T) {
		e.refuse(t, "docker exec -t $NAME usher backup -", "standard output is a terminal")
		e.run(t, "docker exec $NAME usher backup - >image.zip")
		addMember(t, e, "u_43")
		e.run(t, "docker rm --force $NAME; docker volume rm $NAME-data")
	})
	step(t, "restore as root", func(t *testing.T) {
		const restore = " --rm -v $NAME-data:/data $NAME restore - --data /data"
		e.refuse(t, "docker run -t"+restore, "standard input is a terminal")
		e.refuse(t, "head -c -1 image.zip | docker run -i"+restore, "not a complete Usher backup", "nothing was changed")
		e.refuse(t, "docker run -i --user 0 --cap-drop ALL"+restore+" <image.zip", "belongs to the user 65532", "run this command as 65532")
		e.run(t, "docker run -i --user 0"+restore+" <image.zip")
		e.run(t, start)
		awaitMembers(t, e, "u_42")
		e.run(t, "docker rm --force $NAME")
	})
}

// headerBlock returns the first block of commands in the Compose file's header that contains a text.
func headerBlock(t *testing.T, text string) string {
	t.Helper()
	file, err := os.ReadFile(repository + "/deploy/compose.yaml")
	testutil.Must(t, err)
	for _, block := range regexp.MustCompile(`(?m)(^#   .*\n)+`).FindAllString(string(file), -1) {
		if strings.Contains(block, text) {
			return regexp.MustCompile(`(?m)^#   `).ReplaceAllString(block, "")
		}
	}
	t.Fatalf("the Compose file's header has no commands with %q", text)
	return ""
}

func checkSingleNode(t *testing.T, e *engine) {
	operator := e.with(`export "$(grep ^USHER_TOKEN= deploy/.env)" USHER_TLS_CA=deploy/tls/server.pem`)
	var password, secretsKey string
	step(t, "refusal without a token", func(t *testing.T) {
		e.run(t, headerBlock(t, "openssl req"))
		e.refuse(t, "compose up --build --wait")
		e.expect(t, "compose ps; compose logs; compose down", "pass --token")
	})
	step(t, "start", func(t *testing.T) {
		password = printedPassword(t, e.run(t, headerBlock(t, "accounts create")))
		signIn(t, e, 8081, password)
		e.expect(t, headerBlock(t, "usher status"), "1 node: ready")
		followQuickStart(t, operator)
		checkCommands(t, e, "usher", "u_42")
		secretsKey = storeSecret(t, operator, "before")
		e.expect(t, "compose ps", "(healthy)")
		e.expect(t, "compose logs", `"msg":"ready"`)
	})
	step(t, "restart", func(t *testing.T) {
		e.run(t, "compose down; compose up --wait")
		awaitMembers(t, operator, "u_42")
	})
	step(t, "backup and restore", func(t *testing.T) {
		e.run(t, manualBlock(t, deploymentGuide, "backup -"))
		addMember(t, operator, "u_43")
		e.run(t, manualBlock(t, deploymentGuide, "restore -"))
		awaitMembers(t, operator, "u_42")
		signIn(t, e, 8081, password)
		if got := storeSecret(t, operator, "after"); got != secretsKey {
			t.Errorf("stored secrets: got the key %s, want %s as before", got, secretsKey)
		}
		e.run(t, "docker volume inspect ${NAME}_data; compose down")
	})
}

func checkCluster(t *testing.T, e *engine) {
	operator := e.with(`. deploy/.env; export USHER_NATS=nats://127.0.0.1:4231 USHER_USER=operator USHER_PASSWORD=$USHER_OPERATOR_PASSWORD`)
	step(t, "start", func(t *testing.T) {
		e.run(t, "rm -f deploy/.env monday.zip")
		e.run(t, `sed -i 's/"64"/"12"/; s/partition(64,/partition(12,/' deploy/compose.yaml deploy/nats/mapping.conf`) // for speed
		signIn(t, e, 8091, printedPassword(t, e.run(t, manualBlock(t, deploymentGuide, "NATS_ROUTE"))))
		followQuickStart(t, operator)
		checkCommands(t, e, "node1", "u_42")
		const doctor = "compose exec -T node1 usher doctor"
		wantTexts(t, doctor, e.await(t, doctor), []string{"not checked, because these are a node's credentials"})
	})
	step(t, "scale", func(t *testing.T) {
		scale := manualBlock(t, deploymentGuide, "--scale node=2")
		e.run(t, scale)
		awaitShares(t, operator, 3, 3, 3, 3)
		checkMemoryLimits(t, e, 4)
		e.run(t, strings.Replace(scale, "node=2", "node=1", 1))
		awaitShares(t, operator, 4, 4, 4)
	})
	step(t, "restart", func(t *testing.T) {
		e.run(t, "compose --profile cluster restart node1 node2")
		awaitShares(t, operator, 4, 4, 4)
		awaitMembers(t, operator, "u_42")
	})
	step(t, "backup and restore", func(t *testing.T) {
		e.run(t, strings.Replace(manualBlock(t, deploymentGuide, "backup -"), "-T usher", "-T node1", 1))
		addMember(t, operator, "u_43")
		e.refuse(t, "compose run --rm -T node1 restore - --replace <monday.zip", "pass --save FILE")
		e.expect(t, manualBlock(t, deploymentGuide, "--replace"), "this discards 1 event")
		awaitMembers(t, operator, "u_42")
		e.run(t, "ls usher-before-restore-*.zip")
	})
	step(t, "down", func(t *testing.T) {
		e.run(t, "compose --profile cluster logs --tail 1; compose --profile cluster down")
		if left := e.run(t, "docker ps --all --quiet --filter name=$NAME"); left != "" {
			t.Errorf("got the containers %q, want none", left)
		}
	})
}

// checkCommands runs commands inside a service's container, for a member of the README's audience.
func checkCommands(t *testing.T, e *engine, service, member string) {
	t.Helper()
	inside := "compose exec -T " + service + " usher "
	e.expect(t, inside+"status", ": ready")
	e.expect(t, inside+"publish "+member+` '{"event": "Page Viewed"}'`, "stored the event")
	e.expect(t, inside+"explain big-cart "+member, "Product Added")
}

// storeSecret stores a secret, and returns the id of the key that the node has encrypted it with.
func storeSecret(t *testing.T, sh shell, name string) string {
	t.Helper()
	sh.run(t, "printf value | usher secrets set --host vendor.example "+name)
	return sh.run(t, "usher secrets list 2>/dev/null | grep ^"+name+" | grep -Eo ' key [^ ]+'")
}

// printedPassword finds the password in the output of `usher accounts create`.
func printedPassword(t *testing.T, out string) string {
	t.Helper()
	password := regexp.MustCompile(`(?m)^[A-Z2-7]{26}$`).FindString(out)
	if password == "" {
		t.Fatalf("got no password in:\n%s", out)
	}
	return password
}

// signIn signs in to the console on a published port, and reads what only an account may.
func signIn(t *testing.T, e *engine, port int, password string) {
	t.Helper()
	console := fmt.Sprintf("curl --silent --show-error --fail-with-body http://127.0.0.1:%d/console", port)
	e.refuse(t, console+"/audiences")
	e.run(t, console+`/session --cookie-jar cookies --json '{"name": "ada", "password": "`+password+`"}'`)
	e.run(t, console+"/audiences --cookie cookies")
}

// awaitShares waits until the nodes own these numbers of partitions, which are in order.
func awaitShares(t *testing.T, sh shell, shares ...int) {
	t.Helper()
	sh.await(t, fmt.Sprintf(`got=[$(usher status | awk '$2 == "ready" && $4 ~ /^[0-9]+$/ {print $4}' | sort -n | xargs)]
		echo "got $got, want %[1]v"; [[ $got == '%[1]v' ]]`, shares))
}

// checkMemoryLimits asks each node, from a server's container, for the limit that it has derived from its own.
func checkMemoryLimits(t *testing.T, e *engine, nodes int) {
	t.Helper()
	got := e.run(t, `for node in $(docker ps --format '{{.Names}}' --filter "name=$NAME-node"); do
			compose exec -T n1 wget -q -O - "http://$node:8081/metrics" | awk '$1 == "go_gc_gomemlimit_bytes" {printf "%.1f GB;", $2 / 2^30}'
		done`)
	if want := strings.Repeat("1.6 GB;", nodes); got != want {
		t.Errorf("memory limits: got %q, want %q", got, want)
	}
}
