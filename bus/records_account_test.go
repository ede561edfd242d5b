package bus_test

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/usher-audiences/usher/bus"
)

func TestAccounts(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.define(definition(t, "a", "X")) // lies in the same bucket
	accounts := s.conn.Accounts()
	for _, one := range []bus.Account{{Name: "ann@example.com"}, {Name: "ben"}, {Name: "ann@example.com", Editor: true}} {
		if err := accounts.Put(t.Context(), &one, one.Name+" has a password"); err != nil {
			t.Fatal(err)
		}
	}
	all, err := accounts.List(t.Context())
	if err != nil || len(all) != 2 || all[0].Name != "ben" || all[1].Name != "ann@example.com" || all[0].Editor || !all[1].Editor {
		t.Fatalf("got %+v, %v; want ben, then ann, who edits", all, err)
	}
	if err := bcrypt.CompareHashAndPassword(all[0].Hash, []byte("ben has a password")); err != nil {
		t.Errorf("ben's password: %v", err)
	}
	if err := accounts.Remove(t.Context(), "ben"); err != nil {
		t.Error(err)
	}
	if err := accounts.Remove(t.Context(), "ben"); !errors.Is(err, bus.ErrNoAccount) {
		t.Errorf("removing one twice: got %v, want %v", err, bus.ErrNoAccount)
	}
	for _, password := range []string{"short", strings.Repeat("x", bus.PasswordMax+1)} {
		if err := accounts.Put(t.Context(), &bus.Account{Name: "eve"}, password); !errors.Is(err, bus.ErrPassword) {
			t.Errorf("%d bytes: got %v, want %v", len(password), err, bus.ErrPassword)
		}
	}
	if all, err = accounts.List(t.Context()); err != nil || len(all) != 1 {
		t.Errorf("got %+v, %v; want ann alone", all, err)
	}
}

func TestWritten(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	d := s.conn.Definitions()
	a, b := definition(t, "a", "X"), definition(t, "a", "Y")
	if err := d.Keep(t.Context(), a, bus.Written{Text: "# why\n", By: "ann"}); err != nil {
		t.Fatal(err)
	}
	if err := d.Keep(t.Context(), a, bus.Written{Text: "# why not\n"}); err != nil {
		t.Fatal(err)
	}
	if got, kept, err := d.Written(t.Context(), a); err != nil || !kept || got.Text != "# why not\n" || got.By != "" {
		t.Errorf("got %+v, %v, %v; want the newer text", got, kept, err)
	}
	if got, kept, err := d.Written(t.Context(), b); err != nil || kept {
		t.Errorf("got %+v, %v, %v; want none", got, kept, err)
	}
}
