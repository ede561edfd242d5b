package control

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestConcurrentCreates(t *testing.T) {
	t.Parallel()
	const callers = 8
	for kind, create := range map[string]func(f *fixture, name string) error{
		"key": func(f *fixture, name string) error {
			_, err := f.conn.WriteKeys().Create(f.t.Context(), &bus.WriteKey{Name: name})
			return err
		},
		"token": func(f *fixture, name string) error {
			_, err := auth.NewTokens(f.conn).Create(f.t.Context(), auth.Token{Name: name, Scope: auth.Read})
			return err
		},
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			f := install(t)
			var created [4]atomic.Int32
			var calls sync.WaitGroup
			for i := range callers * len(created) {
				calls.Go(func() {
					if err := create(f, fmt.Sprint("name", i%len(created))); err == nil {
						created[i%len(created)].Add(1)
					} else if CodeOf(err) != CodeExists {
						t.Error(err)
					}
				})
			}
			calls.Wait()
			for i := range created {
				if got := created[i].Load(); got != 1 {
					t.Errorf("name%d was created %d times, want once", i, got)
				}
			}
		})
	}
}

func TestConcurrentAccountsAreCreatedOnce(t *testing.T) {
	t.Parallel()
	f := install(t)
	var calls sync.WaitGroup
	for range 3 {
		calls.Go(func() {
			if _, err := f.PutAccount(t.Context(), ann(), "ben", auth.Reader, "a long password"); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	actions := make(map[string]int)
	for _, r := range f.records() {
		actions[r.Action]++
	}
	if actions["accounts.create"] != 1 || actions["accounts.reset"] != 2 {
		t.Errorf("the audit log has %v, want one creation and two resets", actions)
	}
}

// Earlier releases stored several keys under one name.
func TestKeysThatShareAName(t *testing.T) {
	t.Parallel()
	f, ctx := install(t), t.Context()
	js, err := jetstream.New(f.conn.NATS())
	testutil.Must(t, err)
	kv, err := js.KeyValue(ctx, subject.BucketKeys)
	testutil.Must(t, err)
	var values []string
	for i, rate := range []int{5, 0, 0} {
		value := "server_" + strings.Repeat(fmt.Sprint(i), 26)
		_, err := kv.Put(ctx, fmt.Sprintf("%x", sha256.Sum256([]byte(value))), fmt.Appendf(nil, `{"name": "shop", "rate": %d}`, rate))
		testutil.Must(t, err)
		values = append(values, value)
	}

	testutil.Must(t, f.RevokeKey(ctx, ann(), values[2]))
	_, err = f.UpdateKey(ctx, ann(), "shop", func(key *bus.WriteKey) { key.Rate = 5 })
	testutil.Must(t, err)
	for _, value := range values[:2] {
		if key, err := f.conn.WriteKeys().Find(ctx, value); err != nil || key.Rate != 5 {
			t.Errorf("after the update: got %+v, %v; want rate 5", key, err)
		}
	}
	testutil.Must(t, f.RevokeKey(ctx, ann(), "shop"))
	for _, value := range values {
		if _, err := f.conn.WriteKeys().Find(ctx, value); !errors.Is(err, bus.ErrNoKey) {
			t.Errorf("after the revocation: got %v, want %v", err, bus.ErrNoKey)
		}
	}
	f.expectActions("keys.revoke", "keys.update", "keys.revoke")
}

func TestSignOutByAnyName(t *testing.T) {
	t.Parallel()
	f, ctx := install(t), t.Context()
	sessions := auth.NewSessions(f.conn)
	for _, name := range []string{"x7Qp", "ADA@example.com", "ada"} {
		_, err := sessions.SignInOIDC(ctx, auth.Identity{Name: "x7Qp", Aliases: []string{"ada@example.com", "ada"}, Role: auth.Administrator})
		testutil.Must(t, err)
		if _, err := f.SignOut(ctx, ann(), "ben"); CodeOf(err) != CodeNotFound {
			t.Errorf("an unknown name: got %v, want %s", err, CodeNotFound)
		}
		if ended, err := f.SignOut(ctx, ann(), name); ended != 1 || err != nil {
			t.Errorf("%s: ended %d sessions, %v; want 1", name, ended, err)
		}
		if left, err := sessions.List(ctx); len(left) > 0 || err != nil {
			t.Errorf("%s: got the sessions %v, %v; want none", name, left, err)
		}
	}
	f.expectActions("auth.sign-out", "auth.sign-out", "auth.sign-out")
}
