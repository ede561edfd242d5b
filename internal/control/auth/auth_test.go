package auth

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// memory is a [Records] that counts its reads and can be made to fail.
type memory struct {
	data  map[string][]byte
	reads int
	err   error
}

func (m *memory) Put(_ context.Context, key string, data []byte) error {
	m.data[key] = data
	return nil
}

func (m *memory) PutChecked(ctx context.Context, key string, check func() ([]byte, error)) error {
	data, err := check()
	if err != nil {
		return err
	}
	return m.Put(ctx, key, data)
}

func (m *memory) Find(_ context.Context, key string) ([]byte, error) {
	m.reads++
	return m.data[key], m.err
}

func (m *memory) Each(_ context.Context, visit func(string, []byte) error) error {
	for key, data := range m.data {
		if err := visit(key, data); err != nil {
			return err
		}
	}
	return nil
}

func (m *memory) Delete(_ context.Context, key string) error {
	delete(m.data, key)
	return nil
}

func newStore() (*Store, *memory) {
	m := &memory{data: make(map[string][]byte)}
	return NewStore(m), m
}

func create(t *testing.T, s *Store, token Token) string {
	t.Helper()
	secret, err := s.Create(t.Context(), token)
	if err != nil {
		t.Fatal(err)
	}
	return secret
}

// TestStoredFormat pins the record that later builds must read. It has no secret.
func TestStoredFormat(t *testing.T) {
	t.Parallel()
	s, m := newStore()
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	secret := create(t, s, Token{Name: "shop", Scope: Lookup, Created: at, Expires: at.Add(time.Hour)})
	const want = `{"name":"shop","scope":"lookup","created":"2026-01-02T03:04:05Z","expires":"2026-01-02T04:04:05Z"}`
	if got := string(m.data[hash(secret)]); got != want || len(m.data) != 1 {
		t.Errorf("got %s, want %s", m.data, want)
	}
	if got, want := hash("abc"), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"; got != want {
		t.Errorf("got hash %s, want %s", got, want)
	}
	if Scope("unknown").Includes(Lookup) {
		t.Error("an unknown scope permits look-ups")
	}
}

func TestCreateRefuses(t *testing.T) {
	t.Parallel()
	s, m := newStore()
	create(t, s, Token{Scope: Lookup, Name: "shop"})
	for name, want := range map[string]error{
		"shop": ErrNameTaken, "": ErrName, "a b": ErrName, "-a": ErrName, "a\n": ErrName, strings.Repeat("a", 65): ErrName,
	} {
		if _, err := s.Create(t.Context(), Token{Scope: Lookup, Name: name}); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", name, err, want)
		}
	}
	for i := len(m.data); i < tokensMax; i++ {
		m.data[string(rune(i))] = []byte(`{}`)
	}
	if _, err := s.Create(t.Context(), Token{Scope: Lookup, Name: "more"}); !errors.Is(err, ErrLimit) {
		t.Errorf("got %v, want %v", err, ErrLimit)
	}
}

func TestVerify(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newStore()
		v := NewVerifier(s)
		want := func(step, secret string, want error) {
			t.Helper()
			if _, err := v.Verify(t.Context(), secret); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", step, err, want)
			}
		}
		want("unknown", secretPrefix+"X", ErrInvalid)
		lasting, revoked := create(t, s, Token{Scope: Lookup, Name: "lasting"}), create(t, s, Token{Scope: Lookup, Name: "revoked"})
		brief := create(t, s, Token{Scope: Lookup, Name: "brief", Expires: time.Now().Add(CacheTTL / 2)})
		for _, secret := range []string{lasting, revoked, brief, lasting, revoked, brief} {
			want("new", secret, nil)
		}
		if m.reads != 4 {
			t.Errorf("got %d reads, want one for each secret", m.reads)
		}
		if err := s.Revoke(t.Context(), "revoked"); err != nil {
			t.Fatal(err)
		}
		<-time.After(CacheTTL / 2)
		want("expired while cached", brief, ErrInvalid)
		<-time.After(CacheTTL / 2)
		want("revoked", revoked, ErrInvalid)
		m.err = errors.New("storage is down")
		want("not readable", lasting, m.err)
		m.err = nil
		want("readable again", lasting, nil)
	})
}

func TestForwarded(t *testing.T) {
	t.Parallel()
	for want, names := range map[bool]string{
		true: "Forwarded Via X-Forwarded-For X-Forwarded-Host X-Forwarded-Proto X-Forwarded-Port X-Forwarded-Ssl X_Forwarded_For " +
			"X-Real-IP True-Client-IP CF-Connecting-IP X-Original-URI X-Envoy-External-Address CDN-Loop",
		false: "Accept Authorization Cookie Origin Referer Sec-Fetch-Site Traceparent User-Agent X-Request-Id Usher-Token",
	} {
		for name := range strings.FieldsSeq(names) {
			r := &http.Request{Header: http.Header{}}
			if r.Header.Set(name, ""); Forwarded(r) != want {
				t.Errorf("%s: got %v, want %v", name, !want, want)
			}
		}
	}
}

func TestSecret(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]string{
		"Bearer usher_A": "usher_A", "bearer  usher_A": "usher_A", "Bearer other": "", "Basic usher_A": "", "usher_A": "", "": "",
	} {
		got, ok := Secret(&http.Request{Header: http.Header{"Authorization": {header}}})
		if got != want || ok != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", header, got, ok, want)
		}
	}
}
