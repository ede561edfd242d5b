package clusterdir

import (
	"slices"
	"strings"
	"testing"
)

func TestHostsAreNormalized(t *testing.T) {
	t.Parallel()
	got, err := ParseHosts([]string{"N1.Example.com", "::ffff:10.0.0.2", "FD00:0::3", "4th"})
	if want := []Host{"n1.example.com", "10.0.0.2", "fd00::3", "4th"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestBadHostsAreRefused(t *testing.T) {
	t.Parallel()
	for want, names := range map[string][]string{
		"a DNS name of ASCII":  {"", "..", "-n", "n_3", "n 3", "n3.", "n3\n", `n"3`, "$HOME", "müller", "\u212a", strings.Repeat("a", 64), strings.Repeat("a.", 127) + "a"},
		"without a scheme":     {"n3:4222", "nats://n3", "root@n3", "../n3", "[fd00::3]", "10.0.0.0/8"},
		"not a valid IP":       {"10.0.0.256", "10.0.3", "010.0.0.3", "3"},
		"other hosts reach":    {"0.0.0.0", "::", "224.0.0.1", "fe80::1", "fd00::3%eth0"},
		"by spaces":            {"n3,n4"},
		"given twice":          {"N1"},
		"another folder":       {"operator", "Authority", "node", "clients"},
		"use 127.0.0.1":        {"localhost"},
		"for all hosts or for": {"127.0.0.3"},
	} {
		for _, name := range names {
			if _, err := ParseHosts([]string{"n1", "n2", name}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, want %q", name, err, want)
			}
		}
	}
	if _, err := ParseHosts([]string{"n1", "n2"}); err == nil {
		t.Error("two hosts: got no error, want one")
	}
}
