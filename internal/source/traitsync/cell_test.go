package traitsync

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	table "github.com/usher-audiences/usher/internal/source"
)

// fileFeed returns a feed of one file in a new directory.
func fileFeed(t *testing.T, name string) Feed {
	dir := t.TempDir()
	return Feed{People: table.Table{From: filepath.Join(dir, name), Key: "id"}, Unset: true, Dir: filepath.Join(dir, "state")}
}

func put(t *testing.T, to table.Table, text string) {
	t.Helper()
	if err := os.WriteFile(to.From, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// marksForConsents matches the members that TestGrantsThatMayBeOldAreMarked checks.
var marksForConsents = regexp.MustCompile(`,"changedAfter":\d+|,"initial":\[[^]]*]`)

// updates previews a run, then performs it, and returns what the preview showed, without the marks for consents.
func updates(t *testing.T, f Feed, options Options) (payloads []string, result Result) {
	t.Helper()
	preview := options
	preview.Preview = func(p []byte) error {
		payloads = append(payloads, marksForConsents.ReplaceAllString(string(p), ""))
		return nil
	}
	shop{Feed: f}.run(t, nil, preview)
	l := newLog()
	result = shop{Feed: f}.run(t, l, options)
	if l.updates != len(payloads) {
		t.Errorf("the run sent %d updates, its preview %d", l.updates, len(payloads))
	}
	return payloads, result
}

func TestOnlyChangedCellsAreSent(t *testing.T) {
	t.Parallel()
	f := fileFeed(t, "people.csv")
	for _, step := range []struct {
		name, rows, want string
		full             bool
	}{
		{"first run", "id,logins,plan,optout\nu,7,pro,", `{"logins":"7","plan":"pro","optout":null}`, false},
		{"another cell changes", "id,logins,plan,optout\nu,8,pro,", `{"logins":"8"}`, false},
		{"a new empty column", "id,logins,plan,optout,tier\nu,8,pro,,", "", false},
		{"a cell is emptied", "id,logins,plan,optout,tier\nu,8,,,", `{"plan":null}`, false},
		{"it stays empty", "id,logins,plan,optout,tier\nu,9,,,", `{"logins":"9"}`, false},
		{"full run", "id,logins,plan,optout,tier\nu,9,,,", `{"logins":"9","plan":null}`, true},
		{"the row is removed", "id,logins,plan,optout,tier\nv,1,,,", `{"logins":null}`, false},
	} {
		put(t, f.People, step.rows)
		got, _ := updates(t, f, Options{Again: step.full})
		got = slices.DeleteFunc(got, func(p string) bool { return strings.Contains(p, `"v"`) })
		want := ""
		if step.want != "" {
			want = `{"userId":"u","traits":` + step.want + `}`
		}
		if step.full || step.name == "first run" {
			want = strings.Replace(want, `"traits"`, `"imported":true,"traits"`, 1)
		}
		if strings.Join(got, "\n") != want {
			t.Errorf("%s: got %s, want %s", step.name, got, want)
		}
	}
}

func TestDamagedSourcesSendNothing(t *testing.T) {
	t.Parallel()
	const people, tickets = `{"id":"a","plan":"pro"}` + "\n" + `{"id":"b","plan":"pro"}`, "id,status\na,open\nb,open\nb,closed\n"
	for name, tt := range map[string]struct {
		people, tickets string
		want            error // nil: any error
	}{
		"renamed field":       {strings.ReplaceAll(people, "plan", "tier"), tickets, ErrShape},
		"renamed key":         {strings.ReplaceAll(people, "id", "user"), tickets, ErrBadRows},
		"one key for all":     {strings.NewReplacer(`"a"`, "0", `"b"`, "0").Replace(people), tickets, ErrBadRows},
		"renamed list column": {people, strings.Replace(tickets, "status", "state", 1), ErrShape},
		"unclosed quote":      {people, "id,status\na,open\nb,\"open\nb,closed\n", nil},
		"quote closed later":  {people, "id,status\na,\"open\n" + strings.Repeat("b,open\n", 5) + "b,15\"\n", ErrBadRows},
		"short list row":      {people, "id,status\na\nb,open\nb,closed\n", ErrBadRows},
		"list without keys":   {people, "id,status\n,open\n,open\n,closed\n", ErrBadRows},
	} {
		f := fileFeed(t, "people.jsonl")
		f.People.Columns = []table.Column{{Name: "plan", As: "plan"}}
		f.Lists = map[string]table.Table{"tickets": {From: f.People.From + ".csv", Key: "id"}}
		put(t, f.People, people)
		put(t, f.Lists["tickets"], tickets)
		updates(t, f, Options{})
		put(t, f.People, tt.people)
		put(t, f.Lists["tickets"], tt.tickets)
		l := newLog()
		if _, err := f.Run(t.Context(), l, Options{}); err == nil || tt.want != nil && !errors.Is(err, tt.want) || l.updates > 0 {
			t.Errorf("%s: got %v and %d updates, want %v and none", name, err, l.updates, tt.want)
		}
	}
}

// An exporter may omit a field that is null in every row. That is accepted once.
func TestAbsentFieldNeedsAcceptOnce(t *testing.T) {
	t.Parallel()
	f := fileFeed(t, "people.jsonl")
	f.People.Columns = []table.Column{{Name: "plan", As: "plan"}, {Name: "x", As: "x"}}
	put(t, f.People, `{"id":"a","x":1}`)
	if _, err := f.Run(t.Context(), newLog(), Options{}); !errors.Is(err, ErrShape) || !strings.Contains(err.Error(), "plan") {
		t.Fatalf("got %v, want ErrShape naming plan", err)
	}
	updates(t, f, Options{Accept: true})
	if _, got := updates(t, f, Options{}); got.Unchanged != 1 {
		t.Errorf("got %+v, want one unchanged", got)
	}
}

// legacyFeed returns a feed beside a copy of testdata/legacy, the state that release
// 5b0725c wrote for planRows("eu", 0, 4).
func legacyFeed(t *testing.T) Feed {
	f := fileFeed(t, "customers.csv")
	f.Legacy = filepath.Join(t.TempDir(), "customers.csv")
	if err := os.CopyFS(f.Legacy, os.DirFS("testdata/legacy")); err != nil {
		t.Fatal(err)
	}
	return f
}

func planRows(prefix string, from, to int) string {
	rows := "id,plan,optout\n"
	for i := from; i < to; i++ {
		rows += fmt.Sprintf("%s%d,pro,\n", prefix, i)
	}
	return rows
}

func TestAdoptLegacyState(t *testing.T) {
	t.Parallel()
	eu := legacyFeed(t)
	us := fileFeed(t, "customers.csv")
	us.Legacy = eu.Legacy
	put(t, us.People, planRows("us", 0, 4))
	if _, got := updates(t, us, Options{}); got.Updated != 4 || got.Removed != 0 || got.Unclaimed != 4 {
		t.Errorf("another source: got %+v, want 4 updated, 4 unclaimed and none removed", got)
	}
	put(t, eu.People, strings.Replace(planRows("eu", 1, 4), "eu1,pro", "eu1,free", 1))
	sent, got := updates(t, eu, Options{})
	if got.Updated != 1 || got.Unchanged != 2 || got.Removed != 1 {
		t.Errorf("the state's own source: got %+v, want 1 updated, 2 unchanged, 1 removed", got)
	}
	for _, payload := range sent {
		if !strings.Contains(payload, `"timestamp"`) {
			t.Errorf("%s: want it dated at the previous run", payload)
		}
	}
	if _, err := os.Stat(eu.Legacy); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the adopted directory is still there: %v", err)
	}
	put(t, eu.People, strings.ReplaceAll(planRows("eu", 1, 4), "pro", "free"))
	want := []string{`{"userId":"eu2","traits":{"plan":"free"}}`, `{"userId":"eu3","traits":{"plan":"free"}}`}
	if sent, _ := updates(t, eu, Options{}); !slices.Equal(sent, want) {
		t.Errorf("after adoption: got %s, want %s", sent, want)
	}
}

func TestPartlySharedLegacyStateRemovesNobody(t *testing.T) {
	t.Parallel()
	f := legacyFeed(t)
	put(t, f.People, planRows("eu", 3, 6))
	if _, got := updates(t, f, Options{}); got.Updated != 2 || got.Unchanged != 1 || got.Removed != 0 || got.Unclaimed != 3 {
		t.Errorf("got %+v, want 2 updated, 1 unchanged, 3 unclaimed", got)
	}
}

func TestLegacyStateOfOtherDataRemovesNobody(t *testing.T) {
	t.Parallel()
	f := legacyFeed(t)
	put(t, f.People, strings.ReplaceAll(planRows("eu", 0, 3), "pro", "gold"))
	if _, got := updates(t, f, Options{}); got.Updated != 3 || got.Removed != 0 || got.Unclaimed != 1 {
		t.Errorf("got %+v, want 3 updated and 1 unclaimed", got)
	}
}

func TestMostlyEmptiedTraitIsRefused(t *testing.T) {
	t.Parallel()
	var people, carts string
	for i := range shrunkMin {
		people += fmt.Sprintf(`{"id":%d,"plan":"pro"}`+"\n", i)
		carts += fmt.Sprintf(`{"id":%d,"n":1}`+"\n", i)
	}
	s := newShop(t.TempDir())
	s.People.Columns = []table.Column{{Name: "plan", As: "plan"}}
	s.write(t, people, carts)
	s.run(t, newLog(), Options{})
	for name, files := range map[string][2]string{
		"field renamed in most rows":  {strings.Replace(people, "plan", "tier", shrunkMin-1), carts},
		"list keys in another format": {people, strings.ReplaceAll(carts, `,"n"`, `.0,"n"`)},
	} {
		s.write(t, files[0], files[1])
		if _, err := s.Run(t.Context(), newLog(), Options{}); !errors.Is(err, ErrShape) {
			t.Errorf("%s: got %v, want ErrShape", name, err)
		}
	}
}
