// Package definitionfile finds and reads the definition files that a command names.
package definitionfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ErrEmptyDirectory is wrapped by the error for a directory without definition files.
var ErrEmptyDirectory = errors.New("no .yaml, .yml or .json file in this directory")

// ArgumentError reports a given path that does not exist or is inaccessible.
type ArgumentError struct{ Err error }

func (e *ArgumentError) Error() string { return e.Err.Error() }
func (e *ArgumentError) Unwrap() error { return e.Err }

// Read returns the contents of files by name. It reads directories recursively, without
// their hidden entries, and stdin for "-".
func Read(paths []string, stdin io.Reader) (map[string][]byte, error) {
	f := files{}
	for _, path := range paths {
		if err := f.readPath(path, stdin); err != nil {
			return nil, err
		}
	}
	return f, nil
}

type files map[string][]byte

func (f files) readPath(path string, stdin io.Reader) error {
	if path == "-" {
		data, err := io.ReadAll(stdin)
		f["standard input"] = data
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return &ArgumentError{err}
	}
	if !info.IsDir() {
		return f.readFile(path)
	}
	found := 0
	path += string(filepath.Separator) // of a link, the directory behind it
	err = filepath.WalkDir(path, func(name string, entry fs.DirEntry, err error) error {
		hidden := name != path && strings.HasPrefix(entry.Name(), ".") // such as .git, .github, and the files of editors and macOS
		switch {
		case err != nil:
			return err
		case hidden && entry.IsDir():
			return fs.SkipDir
		case hidden || entry.IsDir() || !isDefinitionFile(name):
			return nil
		}
		found++
		return f.readFile(name)
	})
	if err == nil && found == 0 {
		return fmt.Errorf("%s: %w", path, ErrEmptyDirectory)
	}
	return err
}

// isDefinitionFile passes over the schema that lies beside the definitions for
// an editor, as usher schema teaches.
func isDefinitionFile(name string) bool {
	return !strings.HasSuffix(name, ".schema.json") && slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(name)))
}

func (f files) readFile(name string) (err error) {
	f[name], err = os.ReadFile(name)
	return err
}
