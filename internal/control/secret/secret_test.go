package secret

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDecryptionNeedsTheKeyAndTheDescription(t *testing.T) {
	t.Parallel()
	older, newer := strings.Repeat("a", keyMin), strings.Repeat("b", keyMin)
	k, err := Keys{Text: older}.current()
	if err != nil {
		t.Fatal(err)
	}
	info := Info{Name: "crm", Type: TypeDestination, Hosts: []string{"a.example", "b.example"}, KeyID: k.id}
	sealed := k.aead.Seal(nil, nil, []byte("value"), info.associatedData())
	for name, c := range map[string]struct {
		keys  string
		edit  func(*record)
		opens bool
	}{
		"unchanged":    {older, func(*record) {}, true},
		"rotated key":  {newer + "\r\n" + older, func(*record) {}, true},
		"another key":  {newer, func(*record) {}, false},
		"no key":       {"", func(*record) {}, false},
		"another name": {older, func(r *record) { r.Name = "other" }, false},
		"another type": {older, func(r *record) { r.Type = "postgres" }, false},
		"another host": {older, func(r *record) { r.Hosts = []string{"a.example", "c.example"} }, false},
		"joined hosts": {older, func(r *record) { r.Hosts = []string{"a.example b.example"} }, false},
		"cut short":    {older, func(r *record) { r.Sealed = r.Sealed[:3] }, false},
	} {
		r := record{info, sealed}
		c.edit(&r)
		value, err := (&Store{keys: Keys{Text: c.keys}}).decrypt(&r)
		if c.opens != (value == "value") || c.opens == errors.Is(err, ErrUnusable) {
			t.Errorf("%s: got %q (%v)", name, value, err)
		}
	}
}

func TestKeyFileIsCreatedOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	keys := Keys{File: filepath.Join(dir, KeyFile)}
	if _, err := keys.current(); !errors.Is(err, ErrKey) || !errors.Is(keys.Check(), ErrKey) {
		t.Errorf("a missing file that the operator named: got %v", err)
	}
	keys.Create = true
	first, err := keys.current()
	if err = errors.Join(err, createKeyFile(keys.File)); err != nil {
		t.Fatal(err)
	}
	if _, err := keys.find(first.id); err != nil {
		t.Errorf("the key was replaced: %v", err)
	}
	entries, _ := os.ReadDir(dir)
	if info, err := os.Stat(keys.File); err != nil || info.Mode().Perm() != 0o600 || len(entries) != 1 || keys.Exposed() {
		t.Errorf("got %v (%v) among %d files, want one of mode 0600", info, err, len(entries))
	}
	if err := os.Chmod(keys.File, 0o644); err != nil || !keys.Exposed() {
		t.Errorf("a readable file is not reported (%v)", err)
	}
}
