package traitsync

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/usher-audiences/usher"
	table "github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/extsort"
)

// log is a fake publisher that keeps all users' traits.
type log struct {
	traits  map[string]map[string]any
	updates int
	// dies is after how many updates nothing is answered any more, as if the process
	// had been killed then; negative is never.
	dies int
	// tooLarge has the updates of which only withdrawals count.
	tooLarge []string
}

func newLog() *log { return &log{traits: make(map[string]map[string]any), dies: -1} }

var errKilled = errors.New("killed")

func (l *log) UpdateTraitsRawAsync(_ context.Context, key usher.UserKey, payload []byte) error {
	if l.dies == 0 {
		return errKilled
	}
	l.dies--
	var m struct {
		UserID   string
		Traits   map[string]any
		TooLarge bool
	}
	if err := json.Unmarshal(payload, &m); err != nil || m.UserID != string(key) {
		return fmt.Errorf("%s: %w", payload, err)
	}
	if m.TooLarge {
		l.tooLarge = append(l.tooLarge, string(payload))
		return nil
	}
	l.updates++
	if l.traits[m.UserID] == nil {
		l.traits[m.UserID] = make(map[string]any)
	}
	maps.Copy(l.traits[m.UserID], m.Traits)
	maps.DeleteFunc(l.traits[m.UserID], func(_ string, v any) bool { return v == nil })
	return nil
}

func (l *log) Flush(context.Context) error {
	if l.dies == 0 {
		return errKilled
	}
	return nil
}

// shop is a feed of two files in a directory of its own.
type shop struct {
	Feed
	dir string
}

func newShop(dir string) shop {
	return shop{dir: dir, Feed: Feed{
		People: table.Table{From: filepath.Join(dir, "people.jsonl"), Key: "id"},
		Lists:  map[string]table.Table{"carts": {From: filepath.Join(dir, "carts.jsonl"), Key: "id"}},
		Dir:    filepath.Join(dir, "state"),
	}}
}

func (s shop) write(t interface{ Fatal(...any) }, people, carts string) {
	for name, text := range map[string]string{"people.jsonl": people, "carts.jsonl": carts} {
		if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func (s shop) run(t *testing.T, to Publisher, options Options) Result {
	t.Helper()
	result, err := s.Run(t.Context(), to, options)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// TestNothingIsLost changes tables and kills runs at random. After a successful run all traits must equal the
// tables, even if a value returned to its state from before a killed run.
func TestNothingIsLost(t *testing.T) {
	root := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp(root, "")
		if err != nil {
			t.Fatal(err)
		}
		s, l := newShop(dir), newLog()
		s.Unset = true
		for range rapid.IntRange(1, 6).Draw(t, "runs") {
			want := make(map[string]map[string]any)
			var people, carts strings.Builder
			for _, key := range []string{"a", "b", "c", "d"} {
				value := rapid.IntRange(0, 3).Draw(t, key)
				if value == 0 {
					continue
				}
				lines := []any{}
				for i := range value - 1 {
					fmt.Fprintf(&carts, `{"id":%q,"n":%d}`+"\n", key, i)
					lines = append(lines, map[string]any{"n": float64(i)})
				}
				want[key] = map[string]any{"x": float64(value), "carts": lines}
				if value == 3 { // a name that others do not have
					fmt.Fprintf(&people, `{"id":%q,"x":%d,"y":1}`+"\n", key, value)
					want[key]["y"] = 1.0
				} else {
					fmt.Fprintf(&people, `{"x":%d,"id":%q}`+"\n", value, key)
				}
			}
			s.write(t, people.String(), carts.String())
			l.dies = rapid.IntRange(-1, 4).Draw(t, "dies")
			_, err := s.Run(context.Background(), l, Options{Accept: true})
			if errors.Is(err, errKilled) {
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			maps.DeleteFunc(l.traits, func(_ string, traits map[string]any) bool { return len(traits) == 0 })
			if !reflect.DeepEqual(l.traits, want) {
				t.Fatalf("got %v, want %v", l.traits, want)
			}
		}
	})
}

// TestOnlyWhatChanged: another order of rows or members is no change.
func TestOnlyWhatChanged(t *testing.T) {
	s, l := newShop(t.TempDir()), newLog()
	s.write(t, `{"id":"a","x":1,"y":2}`+"\n"+`{"id":2,"x":1}`, `{"id":"a","n":1}`+"\n"+`{"id":"a","n":2}`)
	if got, want := s.run(t, l, Options{}), (Result{Rows: 4, People: 2, Updated: 2, Imported: 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	s.write(t, `{"id":2,"x":1}`+"\n"+`{"y":2,"id":"a","x":1}`, `{"id":"a","n":2}`+"\n"+`{"id":"a","n":1}`)
	if got, want := s.run(t, l, Options{}), (Result{Rows: 4, People: 2, Unchanged: 2}); got != want || l.updates != 2 {
		t.Errorf("got %+v, %d updates; want %+v, 2", got, l.updates, want)
	}
	s.write(t, `{"id":2,"x":1}`+"\n"+`{"y":2,"id":"a","x":1}`, `{"id":"a","n":2}`+"\n"+`{"id":"a","n":3}`)
	if got := s.run(t, l, Options{}); got.Updated != 1 || got.Unchanged != 1 {
		t.Errorf("another row in a list: got %+v", got)
	}
	if got := s.run(t, l, Options{Again: true}); got.Updated != 2 {
		t.Errorf("again: got %+v", got)
	}
	shown := 0
	if got := s.run(t, nil, Options{Again: true, Preview: func([]byte) error { shown++; return nil }}); got.Updated != 2 || shown != 2 {
		t.Errorf("a preview of everything: got %+v, shown %d", got, shown)
	}
}

// TestResume: the run after a killed one resends only the batch that was in flight.
func TestResume(t *testing.T) {
	s, l := newShop(t.TempDir()), newLog()
	var people strings.Builder
	const whole = 2*batchMax + 100
	for i := range whole {
		fmt.Fprintf(&people, `{"id":"u%d","x":1}`+"\n", i)
	}
	s.write(t, people.String(), "")
	l.dies = batchMax + 50
	if _, err := s.Run(t.Context(), l, Options{}); !errors.Is(err, ErrNotSent) {
		t.Fatalf("got %v, want ErrNotSent", err)
	}
	l.dies = -1
	if got := s.run(t, l, Options{}); got.Unchanged != batchMax || got.Updated != whole-batchMax {
		t.Errorf("got %+v; want %d unchanged", got, batchMax)
	}
	if got := s.run(t, l, Options{}); got.Unchanged != whole {
		t.Errorf("the third run: got %+v", got)
	}
}

func TestBadRows(t *testing.T) {
	s, l := newShop(t.TempDir()), newLog()
	s.Unset = true
	s.write(t, `{"id":"a","x":1}`+"\n"+`{"id":"b","x":1}`+"\n"+`{"id":"gone","x":1}`, "")
	s.run(t, l, Options{})
	var said []string
	bad := Options{Bad: func(err error) { said = append(said, err.Error()) }}
	s.write(t, `{"id":"a","x":2}`+"\n"+`{"id":"a","x":3}`+"\n"+`{"id":"b","x":2}`+"\n"+`{"id":"go`+"\n"+`{"id":"c","x":"`+strings.Repeat("x", usher.MessageMax)+`"}`+"\n"+`{"id":"d","x":1}`,
		strings.Repeat(`{"id":"b","text":"`+strings.Repeat("x", 1000)+`"}`+"\n", 40)+`{"id":"nobody"}`)
	got := s.run(t, l, bad)
	if want := (Result{Rows: 47, People: 4, Updated: 1, Bad: 4, Orphans: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for i, want := range []string{".jsonl:4: not a JSON object", "a: 2 rows of", "b: the message is larger", "c: too_large"} {
		if i >= len(said) || !strings.Contains(said[i], want) {
			t.Errorf("said %q, want %q at %d", said, want, i)
		}
	}
	// An unreadable row may belong to the user who seems to be gone.
	if l.traits["gone"]["x"] != 1.0 || l.traits["a"]["x"] != 1.0 {
		t.Errorf("got %v", l.traits)
	}
}

// TestShape: a table that has lost columns or rows changes no user until that is accepted.
func TestShape(t *testing.T) {
	s, l := newShop(t.TempDir()), newLog()
	s.Unset = true
	s.write(t, `{"id":"a","x":1,"plan":"pro"}`+"\n"+`{"id":"b","x":1}`, `{"id":"a","n":1}`)
	s.run(t, l, Options{})
	for _, tt := range []struct{ people, carts, want string }{
		{"", `{"id":"a","n":1}`, "missing columns: plan, x; the main table had 2 usable rows and now has 0"},
		{`{"id":"a","x":1,"plan":"pro"}`, "", "carts had 1 usable rows and now has 0"},
		{`{"id":"a","x":1,"tariff":"pro"}`, `{"id":"a","n":1}`, "missing columns: plan"},
	} {
		s.write(t, tt.people, tt.carts)
		if _, err := s.Run(t.Context(), l, Options{}); !errors.Is(err, ErrShape) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("got %v, want %q", err, tt.want)
		}
	}
	if l.updates != 2 {
		t.Errorf("%d updates, want 2", l.updates)
	}
	l.dies = 0
	if _, err := s.Run(t.Context(), l, Options{Accept: true}); !errors.Is(err, errKilled) {
		t.Errorf("got %v", err)
	}
	l.dies = -1
	s.run(t, l, Options{}) // the change was accepted, and the removed column is still unset
	if want := map[string]any{"x": 1.0, "tariff": "pro", "carts": []any{map[string]any{"n": 1.0}}}; !reflect.DeepEqual(l.traits["a"], want) || len(l.traits["b"]) > 0 {
		t.Errorf("got %v, want a to have %v and b nothing", l.traits, want)
	}
}

func TestInUse(t *testing.T) {
	s := newShop(t.TempDir())
	s.write(t, `{"id":"a"}`, "")
	held, err := openLedger(s.Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = held.lock.Close() }()
	if _, err := s.Run(t.Context(), newLog(), Options{}); !errors.Is(err, ErrInUse) {
		t.Errorf("got %v, want ErrInUse", err)
	}
}

// TestDamage: a journal that ends in the midst of a write is read up to there, and
// a sorted file that is not whole is refused.
func TestDamage(t *testing.T) {
	s, l := newShop(t.TempDir()), newLog()
	s.write(t, `{"id":"a","x":1}`+"\n"+`{"id":"b","x":1}`, "")
	s.run(t, l, Options{})
	file, journal := filepath.Join(s.Dir, sentFile), filepath.Join(s.Dir, journalFile)
	torn := extsort.AppendRecord(extsort.AppendRecord(nil, []byte("a"), encodeEntry([]byte("a"), ledgerEntry{hash: hashInDoubt})), []byte("b"), encodeEntry([]byte("b"), ledgerEntry{hash: hashInDoubt}))
	if err := os.WriteFile(journal, torn[:len(torn)-3], 0o600); err != nil {
		t.Fatal(err)
	}
	if got := s.run(t, l, Options{}); got.Updated != 1 || got.Unchanged != 1 {
		t.Errorf("a torn journal: got %+v, want one update", got)
	}
	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{0, 10, len(whole) - 1} {
		if err := os.WriteFile(file, whole[:size], 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := s.Run(t.Context(), l, Options{}); err == nil {
			t.Errorf("%d of %d bytes of %s are taken: %+v", size, len(whole), sentFile, got)
		}
	}
}
