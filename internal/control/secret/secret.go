// Package secret stores the credentials of destinations and the connection URLs of syncs.
//
// A secret is the record secret.NAME in the definitions bucket, so operators can read it and
// backups include it. Its value is encrypted with AES-256-GCM under a key that only nodes have.
// The name, type and hosts are the associated data: a record in which one of them was edited
// no longer decrypts.
package secret

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
)

const (
	// CountMax bounds the stored secrets of an installation.
	CountMax = 200
	// ValueMax bounds the bytes of a value.
	ValueMax = 64 << 10
	// HostsMax bounds the hosts of a secret.
	HostsMax = 20
	// TypeDestination is the type of a secret that destinations send. Any other type is a sync's connection.
	TypeDestination = "destination"

	recordKind = "secret"
)

// ErrUnusable is in the error for a secret that is missing or cannot be decrypted. Any other
// error of [Store.Open] is a failure of NATS.
var ErrUnusable = errors.New("unusable secret")

const referenceSyntax = `\$\{secret:([A-Za-z0-9][\w-]{0,63})\}`

var (
	referencePattern = regexp.MustCompile(`^` + referenceSyntax + `$`)
	embeddedPattern  = regexp.MustCompile(referenceSyntax)
)

// Reference returns the text by which a document refers to a secret.
func Reference(name string) string { return "${secret:" + name + "}" }

// NameOf returns the name in a reference. It reports false for any other text.
func NameOf(reference string) (string, bool) {
	if match := referencePattern.FindStringSubmatch(reference); match != nil {
		return match[1], true
	}
	return "", false
}

// NamesIn returns the sorted names of the secrets that a document refers to.
func NamesIn(document []byte) (names []string) {
	for _, match := range embeddedPattern.FindAllSubmatch(document, -1) {
		names = append(names, string(match[1]))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ValidName reports whether a secret may have this name.
func ValidName(name string) bool { return referencePattern.MatchString(Reference(name)) }

// Info describes a secret without its value.
type Info struct {
	Name    string    `json:"name"`
	Type    string    `json:"type" doc:"destination, or the type of a sync's connection: postgres, mysql, snowflake or s3."`
	Hosts   []string  `json:"hosts" nullable:"false" doc:"The only hosts that receive it."`
	KeyID   string    `json:"keyId" doc:"Identifies the key that encrypted it."`
	Updated time.Time `json:"updated"`
	By      string    `json:"by,omitempty"`
}

func (i *Info) associatedData() []byte {
	return fmt.Appendf(nil, "%q %q %q", i.Name, i.Type, i.Hosts)
}

type record struct {
	Info
	Sealed []byte `json:"sealed"`
}

// Store reads and writes the secrets of an installation. It caches nothing, and is safe for concurrent use.
type Store struct {
	records *bus.Records
	keys    Keys
}

// NewStore returns the store behind conn. Without keys it can only list and delete.
func NewStore(conn *bus.Conn, keys Keys) *Store { return &Store{conn.Records(recordKind), keys} }

func (s *Store) all(ctx context.Context) ([]record, error) {
	byName := map[string]record{} // one that is written meanwhile is visited twice
	err := s.records.Each(ctx, func(name string, data []byte) error {
		byName[name] = decode(name, data)
		return nil
	})
	return slices.SortedFunc(maps.Values(byName), func(a, b record) int { return strings.Compare(a.Name, b.Name) }), err
}

// decode takes the name from the record's key, so that a copy under another name does not decrypt.
func decode(name string, data []byte) record {
	r := record{Info: Info{Hosts: []string{}}}
	_ = json.Unmarshal(data, &r) // a damaged record fails to decrypt, and can still be listed and deleted
	r.Name = name
	return r
}

// List returns the secrets by name.
func (s *Store) List(ctx context.Context) ([]Info, error) {
	all, err := s.all(ctx)
	infos := make([]Info, len(all))
	for i := range all {
		infos[i] = all[i].Info
	}
	return infos, err
}

// Put encrypts and stores a value, and sets info.KeyID. Check gets the stored secrets, which
// do not change before the write, and may refuse it. The error wraps [ErrKey] if there is no key.
func (s *Store) Put(ctx context.Context, info *Info, value string, check func(stored []Info) error) error {
	return s.records.PutChecked(ctx, info.Name, func() ([]byte, error) {
		stored, err := s.List(ctx)
		if err == nil {
			err = check(stored)
		}
		if err != nil {
			return nil, err
		}
		k, err := s.keys.current()
		if err != nil {
			return nil, err
		}
		info.KeyID = k.id
		return json.Marshal(record{*info, k.aead.Seal(nil, nil, []byte(value), info.associatedData())})
	})
}

// Delete removes a secret. It is no error if there is none.
func (s *Store) Delete(ctx context.Context, name string) error { return s.records.Delete(ctx, name) }

// Open returns a secret with its value. A nil store has no secrets.
func (s *Store) Open(ctx context.Context, name string) (info Info, value string, err error) {
	var data []byte
	if s != nil && ValidName(name) {
		if data, err = s.records.Find(ctx, name); err != nil {
			return info, "", fmt.Errorf("read %s: %w", Reference(name), err)
		}
	}
	if data == nil {
		return info, "", fmt.Errorf("%w: %s is not stored; add it in the console's settings, or with `usher secrets set %s`", ErrUnusable, Reference(name), name)
	}
	r := decode(name, data)
	value, err = s.decrypt(&r)
	return r.Info, value, err
}

func (s *Store) decrypt(r *record) (string, error) {
	k, err := s.keys.find(r.KeyID)
	if err != nil {
		return "", fmt.Errorf("%w: %s cannot be decrypted: %w; or store the secret again", ErrUnusable, Reference(r.Name), err)
	}
	value, err := k.aead.Open(nil, nil, r.Sealed, r.associatedData())
	if err != nil {
		return "", fmt.Errorf("%w: %s cannot be decrypted: its record was altered; store the secret again", ErrUnusable, Reference(r.Name))
	}
	return string(value), nil
}

// Problems returns why this node cannot decrypt a secret, by name.
func (s *Store) Problems(ctx context.Context) (map[string]error, error) {
	all, err := s.all(ctx)
	problems := map[string]error{}
	for i := range all {
		if _, err := s.decrypt(&all[i]); err != nil {
			problems[all[i].Name] = err
		}
	}
	return problems, err
}
