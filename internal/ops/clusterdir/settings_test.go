package clusterdir

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
)

func readText(t *testing.T, text string) (Settings, error) {
	t.Helper()
	dir := t.TempDir()
	testutil.Must(t, os.WriteFile(filepath.Join(dir, SettingsFile), []byte(text), private))
	return ReadSettings(dir)
}

func TestSettingsKeepTheirText(t *testing.T) {
	t.Parallel()
	got, err := readText(t, "\ufeff# note\r\n\r\nA=1 \r\nexport B = 'two # words'\nC=\"$HOME\\n\"\nD=a=b#c\nE=")
	want := map[string]string{"A": "1", "B": "two # words", "C": `$HOME\n`, "D": "a=b#c", "E": ""}
	if err != nil || !maps.Equal(got.Values, want) {
		t.Errorf("got %q, %v, want %q", got.Values, err, want)
	}
}

func TestBadSettingsAreRefusedWithoutTheirValues(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"A=1\nB: hunter2":         "usher.env:2: expected NAME=VALUE",
		"A=1\nA=hunter2":          "usher.env:2: A is set twice",
		`A="hunter2`:              "closing quote",
		"A=hunter2 # note":        "a line of its own",
		"# only a comment":        "has no settings",
		"\xff\xfeA\x00=\x001\x00": "not UTF-8",
	} {
		if _, err := readText(t, text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
