package outbound

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"
)

// ErrSecret is in the error for a secret that is not allowed, missing or invalid.
var ErrSecret = errors.New("unusable secret")

var referencePattern = regexp.MustCompile(`\$\{(\w+|file:[^{}\n]+)\}`)

// IsReference reports whether text is exactly one ${NAME} or ${file:PATH}.
func IsReference(text string) bool {
	return text != "" && referencePattern.FindString(text) == text
}

// References returns the names of the secrets that the texts refer to.
func References(texts ...string) []string {
	var names []string
	for _, text := range texts {
		for _, match := range referencePattern.FindAllStringSubmatch(text, -1) {
			names = append(names, match[1])
		}
	}
	return names
}

// secrets are the values of references, by name.
type secrets map[string]string

// expand replaces the references in text. Values are not expanded again.
func (s secrets) expand(text string) string {
	return referencePattern.ReplaceAllStringFunc(text, func(reference string) string {
		return s[reference[2:len(reference)-1]]
	})
}

// read returns the values of the named secrets. It checks that a secret is
// allowed first, so that errors do not reveal which variables and files exist.
func (p *Policy) read(names []string) (secrets, error) {
	values := make(secrets, len(names))
	for _, name := range names {
		if !p.Trusted && p.secrets[name] == nil {
			return nil, fmt.Errorf("%w: ${%s} is not allowed on this node; start it with `usher serve --destination-secret %[2]s=HOST`", ErrSecret, name)
		}
		var err error
		if values[name], err = p.value(name); err != nil {
			return nil, fmt.Errorf("%w: ${%s} %w", ErrSecret, name, err)
		}
	}
	return values, nil
}

func (p *Policy) value(name string) (string, error) {
	if path, ok := strings.CutPrefix(name, "file:"); ok {
		return ReadSecretFile(path)
	}
	value, ok := p.env(name)
	if !ok {
		return "", errors.New("is not set in the environment")
	}
	return value, nil
}

// secretFileMax bounds the bytes of a file with a secret.
const secretFileMax = 64 << 10

// ReadSecretFile returns a file's text without a byte order mark and surrounding
// white space. The error does not contain the path, and continues a sentence
// that names the secret.
func ReadSecretFile(path string) (string, error) {
	text, err := readRegular(path)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	value := strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff"))
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot be read: %w", err)
	case len(text) > secretFileMax:
		return "", errors.New("is larger than 64 KB")
	case value == "":
		return "", errors.New("is empty")
	}
	return value, nil
}

func readRegular(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // opening a pipe would block
		return nil, errors.New("not a regular file")
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	return io.ReadAll(io.LimitReader(file, secretFileMax+1))
}
