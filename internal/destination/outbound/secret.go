package outbound

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/control/secret"
)

// ErrSecret is in the error for a secret that is not allowed, missing or invalid.
var ErrSecret = secret.ErrUnusable

var referencePattern = regexp.MustCompile(`\$\{(\w+|secret:[\w-]+|file:[^{}\n]+)\}`)

// IsReference reports whether text is exactly one ${NAME}, ${file:PATH} or ${secret:NAME}.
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

// storedPrefix begins the name of a stored secret in a reference.
const storedPrefix = "secret:"

// storeTimeout bounds reading one stored secret.
const storeTimeout = 5 * time.Second

// read returns the values of the named secrets, and the origins that each may be sent to. It checks
// that a secret is allowed first, so that errors do not reveal which variables and files exist.
func (p *Policy) read(store *secret.Store, names []string) (values secrets, origins map[string][]string, err error) {
	values, origins = make(secrets, len(names)), make(map[string][]string, len(names))
	for _, name := range names {
		if stored, ok := strings.CutPrefix(name, storedPrefix); ok {
			if values[name], origins[name], err = p.readStored(store, stored); err != nil {
				return nil, nil, err
			}
			continue
		}
		origins[name] = p.secrets[name]
		if !p.Trusted && origins[name] == nil {
			return nil, nil, fmt.Errorf("%w: ${%s} is not allowed on this node; start it with `usher serve --destination-secret %[2]s=HOST`", ErrSecret, name)
		}
		if values[name], err = p.value(name); err != nil {
			return nil, nil, fmt.Errorf("%w: ${%s} %w", ErrSecret, name, err)
		}
	}
	return values, origins, nil
}

func (p *Policy) readStored(store *secret.Store, name string) (value string, origins []string, err error) {
	if p.Trusted {
		return "", nil, fmt.Errorf("%w: only a stored destination can use %s, because only nodes have the key", ErrSecret, secret.Reference(name))
	}
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	info, value, err := store.Open(ctx, name)
	if err != nil {
		return "", nil, err
	}
	if info.Type != secret.TypeDestination {
		return "", nil, fmt.Errorf("%w: %s is a sync's connection, which no destination may send", ErrSecret, secret.Reference(name))
	}
	for _, host := range info.Hosts {
		if u, err := parseHost(host); err == nil {
			origins = append(origins, origin(u))
		}
	}
	return value, origins, nil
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
