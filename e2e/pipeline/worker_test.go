//go:build languages

package pipeline

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	// With this variable, the test binary is a worker. Its arguments are the servers' URLs and the ledger's.
	workerVariable = "PIPELINE_WORKER"
	goHandlers     = 5

	python = "../../bin/python/bin/python"
	// pythonHandler takes the same arguments as a worker in Go.
	pythonHandler = `
def tell_ledger(t):
    import json, sys, urllib.request
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    direct.open(sys.argv[2], json.dumps(t).encode()).close()
`
)

// work is the process of a worker in Go.
func work(servers, ledger string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := usher.Connect(servers)
	if err != nil {
		return err
	}
	defer client.Close()
	handle := func(ctx context.Context, t usher.Transition) error { return tellLedger(ctx, ledger, t) }
	return client.Work(ctx, group, handle, usher.WithWorkers(goHandlers))
}

func tellLedger(ctx context.Context, ledger string, t usher.Transition) error {
	body, err := json.Marshal(t)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, ledger, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

// pythonWorker returns the guide's worker, with another address and another body of its handler.
func pythonWorker(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/nats-clients.md")
	testutil.Must(t, err)
	var code string
	for _, block := range strings.Split(string(page), "```python\n")[1:] {
		block, _, _ = strings.Cut(block, "```\n")
		if strings.Contains(block, "Usher-Ack") {
			code = block
			break
		}
	}
	address := regexp.MustCompile(`"nats://127\.0\.0\.1:4222"`)
	handler := regexp.MustCompile(`(?m)^((async )?def handle\((\w+).*\n)(?:    .*\n)+`)
	found := handler.FindStringSubmatch(code)
	if found == nil || !address.MatchString(code) {
		t.Fatalf("the guide's worker does not match %s and %s:\n%s", address, handler, code)
	}
	body := "    tell_ledger($3)\n"
	if found[2] != "" {
		body = "    await asyncio.to_thread(tell_ledger, $3)\n"
	}
	code = handler.ReplaceAllString(code, "${1}"+body)
	return "import sys\n" + pythonHandler + address.ReplaceAllString(code, `sys.argv[1].split(",")`)
}
