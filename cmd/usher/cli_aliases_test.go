package main

import (
	"strings"
	"testing"
)

func TestFlagAliases(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ env, args, flag, want string }{
		{"", "serve --retention 5h", "keep", "5h0m0s"},
		{"", "simulate --session-timeout 5m", "idle", "5m0s"},
		{"", "sync --full", "again", "true"},
		{"USHER_RETENTION=6h", "serve", "keep", "6h0m0s"},
		{"USHER_RETENTION=6h", "serve --keep 7h", "keep", "7h0m0s"},
		{"USHER_KEEP=6h", "serve --retention 7h", "keep", "7h0m0s"},
	} {
		name, value, _ := strings.Cut(tt.env, "=")
		term := &terminal{err: new(strings.Builder), env: func(n string) (string, bool) { return value, n == name }}
		cmd, rest, err := newRoot(term).Find(strings.Fields(tt.args))
		if err == nil {
			err = cmd.ParseFlags(rest)
		}
		if err == nil {
			err = flagsFromEnvironment(cmd, term)
		}
		if err != nil {
			t.Fatalf("%+v: %v", tt, err)
		}
		if f := cmd.Flags().Lookup(tt.flag); f.Value.String() != tt.want || !f.Changed {
			t.Errorf("%+v: got %s, changed %t", tt, f.Value, f.Changed)
		}
	}
}

func TestVersionFlag(t *testing.T) {
	t.Parallel()
	got, _ := mustRun(t, "--version")
	if want, _ := mustRun(t, "version"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
