package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/ops/clusterdir"
	"github.com/usher-audiences/usher/internal/testutil"
)

// resolveServe returns serve with the flags that it would run with, and its terminal.
func resolveServe(t *testing.T, env map[string]string, args ...string) (*cobra.Command, *terminal, string) {
	t.Helper()
	var said strings.Builder
	term := &terminal{err: &said, env: func(name string) (string, bool) { v, ok := env[name]; return v, ok }}
	root := newRoot(term)
	cmd, _, err := root.Find([]string{"serve"})
	testutil.Must(t, err)
	testutil.Must(t, cmd.ParseFlags(args))
	testutil.Must(t, root.PersistentPreRunE(cmd, nil))
	return cmd, term, said.String()
}

func TestConfigRanksBetweenFlagsAndEnvironment(t *testing.T) {
	t.Parallel()
	file := write(t, "usher.env", "USHER_NAME=file\nUSHER_NATS=file\nUSHER_TLS_CA=ca.pem\nUSHER_LOCAL_COPY=off\nUSHER_RETENTION=7d\nAPI_KEY=file\n")
	dir := filepath.Dir(file)
	env := map[string]string{"USHER_CONFIG": dir, "USHER_NATS": "env", "USHER_USER": "env", "USHER_DATA": "env", "USHER_KEEP": "1d", "API_KEY": "env"}
	cmd, term, _ := resolveServe(t, env, "--name=flag")
	for flag, want := range map[string]string{
		"name": "flag", "nats": "file", "user": "env", "tls-ca": filepath.Join(dir, "ca.pem"), "local-copy": "off", "keep": "168h0m0s",
		"data": "./usher-data", // an alternative to --nats
	} {
		if got := cmd.Flag(flag).Value.String(); got != want {
			t.Errorf("--%s: got %q, want %q", flag, got, want)
		}
	}
	if got, _ := term.env("API_KEY"); got != "file" {
		t.Errorf("API_KEY: got %q, want file", got)
	}
}

func TestConfigWarnsOfAMistypedName(t *testing.T) {
	t.Parallel()
	_, _, said := resolveServe(t, nil, "--config", write(t, "usher.env", "USHER_RETENSION=7d\nUSHER_METRICS=:9090\nAPI_KEY=k\n"))
	if strings.Count(said, "warning") != 1 || !strings.Contains(said, "USHER_RETENSION") {
		t.Errorf("got %q, want one warning, of USHER_RETENSION", said)
	}
}

func TestConfigWarnsBeforeItsCertificateExpires(t *testing.T) {
	t.Parallel()
	for age, want := range map[int]bool{600: false, 700: true, 800: true} {
		cfg := clusterdir.Config{Dir: t.TempDir(), Hosts: []clusterdir.Host{"a", "b", "c"}, Now: time.Now().AddDate(0, 0, -age)}
		_, err := clusterdir.Init(cfg)
		testutil.Must(t, err)
		_, _, said := resolveServe(t, nil, "--config", filepath.Join(cfg.Dir, "node"))
		if got := said != ""; got != want {
			t.Errorf("after %d days: got %q, want a warning: %v", age, said, want)
		}
	}
}

func TestClusterMistakesAreUsageErrors(t *testing.T) {
	t.Parallel()
	dir, unused := t.TempDir(), filepath.Join(t.TempDir(), "unused")
	mustRun(t, "cluster", "init", "a", "b", "c", "--dir", dir)
	create := func(more ...string) []string {
		return append([]string{"cluster", "init", "--dir", unused, "a", "b"}, more...)
	}
	for want, args := range map[string][]string{
		"at least 3 hosts":        create(),
		"--partitions 0":          create("c", "--partitions", "0"),
		"--dir is empty":          create("c", "--dir", ""),
		"is not a key":            create("c", "--secrets-key-file", write(t, "key", "short")),
		"has no nats.conf":        {"cluster", "start", filepath.Join(dir, "node")},
		"a host's folder":         {"cluster", "server", unused},
		"--config does not":       {"cluster", "start", filepath.Join(dir, "a"), "--config", dir},
		"--config is empty":       {"version", "--config", ""},
		"read the settings: ":     {"version", "--config", dir},
		`USHER_PARTITIONS="x" in`: create("c", "--config", write(t, "usher.env", "USHER_PARTITIONS=x")),
	} {
		if code, _, said := usherRun(t, args...); code != exitUsage || !strings.Contains(said, want) {
			t.Errorf("%q: got exit code %d and %q, want 2 and %q", args, code, said, want)
		}
	}
	if _, err := os.Stat(unused); err == nil {
		t.Errorf("a refused command created %s", unused)
	}
}

func TestClusterInitWarnsOfADroppedHostAndAnEvenNumber(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if _, said := mustRun(t, "cluster", "init", "a", "b", "c", "--dir", dir); strings.Contains(said, "warning") {
		t.Errorf("three new hosts: got %q, want no warning", said)
	}
	_, said := mustRun(t, "cluster", "init", "a", "b", "cc", "d", "--dir", dir)
	wantParts(t, said, "warning: c is no longer a host", "warning: 4 servers survive no more failures than 3")
}

func TestAnotherHostsCertificateHasItsOwnRemedy(t *testing.T) {
	t.Parallel()
	mismatch := &tls.CertificateVerificationError{Err: x509.HostnameError{Certificate: new(x509.Certificate), Host: "n1"}}
	got, _ := errors.AsType[*remedyError](new(connFlags).withRemedy(fmt.Errorf("connect: %w", mismatch)))
	if got == nil || !strings.Contains(got.remedy, "another host's") {
		t.Errorf("got %+v, want a remedy about another host's certificate", got)
	}
}
