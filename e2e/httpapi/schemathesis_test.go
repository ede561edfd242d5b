//go:build sdks

package httpapi

import (
	"cmp"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

var (
	seed     = flag.String("seed", "1", "seed of the generated requests")
	examples = flag.String("examples", "5", "generated requests per operation")
)

// TestSchemathesis sends requests that are generated from the node's OpenAPI document, valid
// and invalid, to every operation but the gateway's, and checks the responses against the document.
// TestGatewayMatchesDocument checks those.
func TestSchemathesis(t *testing.T) {
	t.Parallel()
	n := start(t, 3)
	testdata, err := filepath.Abs("testdata")
	testutil.Must(t, err)
	tool, err := filepath.Abs(cmp.Or(os.Getenv("SCHEMATHESIS"), "../../bin/schemathesis/bin/schemathesis"))
	testutil.Must(t, err)
	cmd := exec.Command(tool, "--no-color", "--config-file", filepath.Join(testdata, "schemathesis.toml"), "run", n.HTTP+"/v1/openapi.json",
		"--url", n.HTTP, "--exclude-tag", "gateway", "--header", "Authorization: Bearer "+n.token, "--seed", *seed, "--max-examples", *examples)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"SCHEMATHESIS_HOOKS=" + filepath.Join(testdata, "hooks.py"), "PYTHONDONTWRITEBYTECODE=1", "TOKEN_NAME=" + tokenName}
	p := program.Start(t, cmd)
	p.Timeout = 30 * time.Minute
	if code := p.End(t); code != 0 {
		t.Fatalf("exit code %d:\n%s%s", code, p.Out, p.Err)
	}
	t.Log(p.Out)
	if err := n.get(t, "/v1/audiences", io.Discard); err != nil {
		t.Errorf("the node or the token did not last: %v", err)
	}
	if strings.Contains(n.Err.String(), "panic") {
		t.Errorf("the node panicked:\n%s", n.Err)
	}
}
