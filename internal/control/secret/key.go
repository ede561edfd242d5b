package secret

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

const (
	// KeyFile is the name of the key's file in an embedded server's data directory.
	KeyFile = "secrets.key"
	// keyMin is the least length of a key's text.
	keyMin = 32
)

// ErrKey is in the error of a node that has no valid key.
var ErrKey = errors.New("this node has no key for stored secrets")

// Keys says where a node's keys are. A key is a random text of at least 32 characters, and white
// space separates several: the first encrypts, and all decrypt. The zero value has none.
type Keys struct {
	// Text holds the keys. If it is empty, File does.
	Text string
	// File is read at each use, so that a missing key can be added without a restart.
	File string
	// Create lets the first stored secret create File.
	Create bool
}

type key struct {
	id   string
	aead cipher.AEAD
}

// Check returns an error if keys are given but cannot be used.
func (k Keys) Check() error {
	if k.Text == "" && (k.File == "" || k.Create) {
		return nil
	}
	_, err := k.read()
	return err
}

// Exposed reports whether every user of the machine may read the file.
func (k Keys) Exposed() bool {
	info, err := os.Stat(k.File)
	return k.Text == "" && err == nil && info.Mode().Perm()&0o004 != 0 && runtime.GOOS != "windows"
}

// read returns at least one key.
func (k Keys) read() ([]key, error) {
	text := k.Text
	if text == "" {
		if k.File == "" {
			return nil, fmt.Errorf("%w: give every node the same one, with `usher serve --secrets-key-file FILE` or USHER_SECRETS_KEY", ErrKey)
		}
		data, err := os.ReadFile(k.File)
		if failed, ok := errors.AsType[*fs.PathError](err); ok && !k.Create { // the path may be the key, given by mistake
			return nil, fmt.Errorf("%w: its file cannot be read: %w", ErrKey, failed.Err)
		} else if err != nil {
			return nil, fmt.Errorf("%w: %w; copy that file from the original data directory", ErrKey, err)
		}
		text = strings.TrimPrefix(string(data), "\ufeff")
	}
	invalid := fmt.Errorf("%w: a key has at least %d random characters and no spaces, such as the output of `openssl rand -hex 32`", ErrKey, keyMin)
	var keys []key
	for word := range strings.FieldsSeq(text) {
		if len(word) < keyMin {
			return nil, invalid
		}
		next, err := derive(word)
		if err != nil {
			return nil, err
		}
		keys = append(keys, next)
	}
	if len(keys) == 0 {
		return nil, invalid
	}
	return keys, nil
}

func derive(text string) (key, error) {
	const keySize, idSize = 32, 4
	derived, err := hkdf.Key(sha256.New, []byte(text), nil, "usher stored secrets", keySize+idSize)
	if err != nil {
		return key{}, err
	}
	block, err := aes.NewCipher(derived[:keySize])
	if err != nil {
		return key{}, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return key{hex.EncodeToString(derived[keySize:]), aead}, err
}

// current returns the key that encrypts.
func (k Keys) current() (key, error) {
	keys, err := k.read()
	if k.Create && errors.Is(err, fs.ErrNotExist) {
		if err := createKeyFile(k.File); err != nil {
			return key{}, fmt.Errorf("%w: %w", ErrKey, err)
		}
		keys, err = k.read()
	}
	if err != nil {
		return key{}, err
	}
	return keys[0], nil
}

func (k Keys) find(id string) (key, error) {
	keys, err := k.read()
	if err != nil {
		return key{}, err
	}
	for _, candidate := range keys {
		if candidate.id == id {
			return candidate, nil
		}
	}
	return key{}, fmt.Errorf("it was encrypted with key %s, and this node has key %s; add the other key to this node's", id, keys[0].id)
}

// createKeyFile writes a new key that only its owner may read. The file appears complete or not
// at all, and never replaces another.
func createKeyFile(path string) error {
	dir := filepath.Dir(path)
	file, err := os.CreateTemp(dir, KeyFile+".*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(file.Name()) }() // the link keeps the contents
	_, err = file.WriteString(rand.Text() + rand.Text() + "\n")
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Link(file.Name(), path); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if parent, err := os.Open(dir); err == nil {
		_ = parent.Sync() // not every system can sync a directory
		return parent.Close()
	}
	return nil
}
