package traitsync

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/usher-audiences/usher"
)

func TestARowThatIsTooLargeSendsItsWithdrawalOnce(t *testing.T) {
	t.Parallel()
	s, l := newShop(t.TempDir()), newLog()
	write := func(news bool, plan string, notes int) {
		s.write(t, fmt.Sprintf(`{"id":"ann","news":%v,"plan":%q,"notes":%q}`+"\n"+`{"id":"bo","news":true}`, news, plan, strings.Repeat("x", notes)), "")
	}
	write(true, "pro", 1)
	s.run(t, l, Options{})

	write(false, "pro", usher.MessageMax)
	for range 2 {
		if got := s.run(t, l, Options{}); got.Bad != 1 || got.Updated != 0 {
			t.Errorf("got %+v, want one bad row and no update", got)
		}
	}
	write(false, "free", usher.MessageMax)
	s.run(t, l, Options{})
	wanted := []string{`"tooLarge":true,"traits":{"news":false}}`, `"tooLarge":true,"traits":{"plan":"free"}}`}
	if len(l.tooLarge) != len(wanted) {
		t.Fatalf("got the updates %q, want %q", l.tooLarge, wanted)
	}
	for i, want := range wanted {
		if got := l.tooLarge[i]; !strings.HasSuffix(got, want) || !strings.Contains(got, `"changedAfter"`) {
			t.Errorf("got %s, want changedAfter and %s", got, want)
		}
	}

	write(false, "free", 1)
	s.run(t, l, Options{})
	if got := l.traits["ann"]["plan"]; got != "free" {
		t.Errorf("the plan once the row fits: got %v, want free", got)
	}
}

func TestWithdrawalIsSentEvenIfNoRowIsUsable(t *testing.T) {
	t.Parallel()
	s, l := newShop(t.TempDir()), newLog()
	s.Unset = true
	s.write(t, `{"id":"ann","news":true,"notes":"x"}`+"\n"+`{"id":"bo","news":true}`, "")
	s.run(t, l, Options{})
	s.write(t, fmt.Sprintf(`{"id":"ann","news":false,"notes":%q}`, strings.Repeat("x", usher.MessageMax)), "")
	for range 2 {
		if got, err := s.Run(t.Context(), l, Options{}); !errors.Is(err, ErrBadRows) || got.Removed != 0 {
			t.Errorf("got %+v and %v, want no removal and %v", got, err, ErrBadRows)
		}
	}
	if len(l.tooLarge) != 1 || !strings.Contains(l.tooLarge[0], `"news":false`) {
		t.Errorf("got the updates %q, want one withdrawal", l.tooLarge)
	}
}

func TestARowThatIsTooLargeSendsAnEmptiedCellOnce(t *testing.T) {
	t.Parallel()
	for _, emptied := range []string{`"news":null,`, ""} {
		s, l := newShop(t.TempDir()), newLog()
		const other = "\n" + `{"id":"bo","news":true}`
		s.write(t, `{"id":"ann","news":true,"phone":null,"notes":"x"}`+other, "")
		s.run(t, l, Options{})
		s.write(t, fmt.Sprintf(`{"id":"ann",%s"phone":null,"notes":%q}`, emptied, strings.Repeat("x", usher.MessageMax))+other, "")
		s.run(t, l, Options{})
		s.run(t, l, Options{})
		const want = `"tooLarge":true,"traits":{"news":null}}`
		if len(l.tooLarge) != 1 || !strings.HasSuffix(l.tooLarge[0], want) {
			t.Errorf("with %q: got the updates %q, want one with %s", emptied, l.tooLarge, want)
		}
	}
}
