package clusterdir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"
)

// Settings are the variables of a folder's [SettingsFile].
type Settings struct {
	Path   string // of the file
	Values map[string]string
}

var (
	assignment      = regexp.MustCompile(`^(?:export\s+)?([A-Za-z_]\w*)\s*=\s*(.*)$`)
	trailingComment = regexp.MustCompile(`\s#`)
)

// ReadSettings reads a file of NAME=VALUE lines, or a folder's [SettingsFile]. A value may be enclosed in
// quotes, and has no escapes or expansions. Errors do not quote the file, which holds a password.
func ReadSettings(path string) (Settings, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, SettingsFile)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return Settings{}, err
	}
	if !utf8.Valid(text) {
		return Settings{}, fmt.Errorf("%s is not UTF-8 text", path)
	}
	s := Settings{Path: path, Values: make(map[string]string)}
	lines := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimPrefix(string(text), "\ufeff"))
	for i, line := range strings.Split(lines, "\n") {
		if err := s.add(strings.TrimSpace(line)); err != nil {
			return Settings{}, fmt.Errorf("%s:%d: %w", path, i+1, err)
		}
	}
	if len(s.Values) == 0 { // a command would use its default server
		return Settings{}, fmt.Errorf("%s has no settings", path)
	}
	return s, nil
}

func (s Settings) add(line string) error {
	if line == "" || line[0] == '#' {
		return nil
	}
	found := assignment.FindStringSubmatch(line)
	if found == nil {
		return errors.New("expected NAME=VALUE")
	}
	name, value := found[1], found[2]
	if _, ok := s.Values[name]; ok {
		return fmt.Errorf("%s is set twice", name)
	}
	switch {
	case strings.HasPrefix(value, `"`), strings.HasPrefix(value, "'"):
		inner, closed := strings.CutSuffix(value[1:], value[:1])
		if !closed {
			return fmt.Errorf("the value of %s must end with its closing quote", name)
		}
		value = inner
	case trailingComment.MatchString(line):
		return fmt.Errorf("put the comment on a line of its own, or quote the value of %s", name)
	}
	s.Values[name] = value
	return nil
}

// Resolve returns a path from the settings, which is relative to their folder.
func (s Settings) Resolve(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(s.Path), path)
}
