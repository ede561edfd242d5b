// Package health checks the readiness of a process on this machine, for the image's health check. One image
// runs nodes, gateways and other commands on any port, so the check looks at what the process was started with.
package health

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"
)

// Process is how a process was started.
type Process struct {
	// Args follow the program usher, which may itself be the argument of an init program. They are nil
	// for another program.
	Args []string
	Env  []string
}

// ReadProcess reads a process from Linux's /proc.
func ReadProcess(pid int) (Process, error) {
	command, err := readList(pid, "cmdline")
	if err != nil {
		return Process{}, err
	}
	var p Process
	if i := slices.IndexFunc(command, isUsher); i >= 0 {
		p.Args = command[i+1:]
		p.Env, err = readList(pid, "environ")
	}
	return p, err
}

// isUsher also accepts a name such as usher-1.0.
func isUsher(program string) bool { return strings.HasPrefix(path.Base(program), "usher") }

func readList(pid int, name string) ([]string, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
	if err != nil {
		return nil, fmt.Errorf("read process %d: %w", pid, err)
	}
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00"), nil
}

// LookupEnv is [os.LookupEnv] for the process.
func (p Process) LookupEnv(name string) (string, bool) {
	for _, variable := range p.Env {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value, true
		}
	}
	return "", false
}

const (
	// timeout is shorter than that of the image's check, which would discard the reason.
	timeout = 4 * time.Second
	// reasonMax bounds how much of a response an error quotes.
	reasonMax = 500
)

// Ready returns nil if /readyz responds with 200 on a listener, whose host is the address that it listens on.
func Ready(ctx context.Context, listener url.URL) error {
	host, port, err := net.SplitHostPort(listener.Host)
	if err != nil {
		return err
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		listener.Host = net.JoinHostPort("127.0.0.1", port)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, listener.JoinPath("readyz").String(), nil)
	if err != nil {
		return err
	}
	// A gateway's certificate is for its public name. The request has no secret, and uses no proxy.
	unverified := &tls.Config{InsecureSkipVerify: true}
	client := http.Client{Timeout: timeout, Transport: &http.Transport{TLSClientConfig: unverified, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("not ready: %w", err)
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode == http.StatusOK {
		return nil
	}
	reason, _ := io.ReadAll(io.LimitReader(response.Body, reasonMax)) // the status suffices
	return fmt.Errorf("not ready: %s: %s", response.Status, strings.TrimSpace(string(reason)))
}
