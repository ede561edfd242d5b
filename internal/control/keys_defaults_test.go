package control

import (
	"errors"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

func keepDefaults(*bus.WriteKey) {}

// createKey checks the options that a new key is stored with.
func (f *fixture) createKey(name string, public bool, edit func(*bus.WriteKey), want string) *SavedKey {
	f.t.Helper()
	saved, err := f.CreateKey(f.t.Context(), ann(), name, public, edit)
	testutil.Must(f.t, err)
	stored, err := f.conn.WriteKeys().Find(f.t.Context(), saved.Value)
	testutil.Must(f.t, err)
	if got := changedOptions(new(bus.WriteKey), stored); got != want {
		f.t.Errorf("%s: got the options %q, want %q", name, got, want)
	}
	return saved
}

func TestOnlyNewKeysOfAFinalizedInstallationGetDefaults(t *testing.T) {
	t.Parallel()
	f, ctx := install(t), t.Context()
	testserver.KeepBaseLevel(t, f.conn.NATS())
	f.createKey("old-site", true, keepDefaults, "")
	f.createKey("old-job", false, keepDefaults, "")
	for i, edit := range []func(*bus.WriteKey){
		func(key *bus.WriteKey) { key.DropEchoes = true },
		func(key *bus.WriteKey) { key.CopyTimezone = true },
		func(key *bus.WriteKey) { key.Background = []string{"E"} },
	} {
		_, created := f.CreateKey(ctx, ann(), "early", false, edit)
		_, updated := f.UpdateKey(ctx, ann(), "old-job", edit)
		if !errors.Is(created, level.ErrNotFinalized) || !errors.Is(updated, level.ErrNotFinalized) {
			t.Errorf("option %d: got %v and %v, want two refusals", i, created, updated)
		}
	}
	_, err := f.Finalize(ctx, ann())
	testutil.Must(t, err)

	old, err := f.UpdateKey(ctx, ann(), "old-site", func(key *bus.WriteKey) { key.ParseUserAgent = true })
	testutil.Must(t, err)
	if got := changedOptions(new(bus.WriteKey), old.WriteKey); got != "parseUserAgent" {
		t.Errorf("an updated key: got the options %q, want only its own", got)
	}
	site := f.createKey("site", true, keepDefaults, "copyTimezone, dropEchoes, parseUserAgent")
	if got := strings.Join(site.Defaults, "\n"); strings.Count(got, `"old-site"`) != 2 || strings.Contains(got, "old-job") {
		t.Errorf("got %s, want two differences from old-site", got)
	}

	testutil.Must(t, f.RevokeKey(ctx, ann(), "old-job"))
	if got := f.createKey("old-job", false, keepDefaults, "background, dropEchoes").Defaults; len(got) != 2 {
		t.Errorf("a rotated key: got %q, want both defaults", got)
	}
	plain := f.createKey("plain", false, func(key *bus.WriteKey) { key.DropEchoes, key.Background = false, nil }, "")
	if len(plain.Defaults)+len(plain.Warnings) != 0 {
		t.Errorf("without defaults: got %q and %q, want nothing", plain.Defaults, plain.Warnings)
	}
	mail := f.createKey("mail", false, func(key *bus.WriteKey) { key.Background = []string{"Email *"} }, "background, dropEchoes")
	if len(mail.Warnings) != 1 {
		t.Errorf("a list that replaces identify: got %q, want a warning", mail.Warnings)
	}
}

func TestKeyThatMarksIdentifyNamesTheRulesItCanChange(t *testing.T) {
	t.Parallel()
	f := install(t)
	_, err := f.Apply(t.Context(), ann(), f.request(`
- {audience: counted, when: {type: identify}}
- {audience: ordered, when: {sequence: [{type: identify}, {event: A}]}}
- {attribute: plan, value: {last: traits.plan, of: {type: identify}}}
- {audience: on-site, when: {session: events, gte: 1}}
- {audience: same-window, when: {type: identify, within: 1d}}
- {audience: same-event, when: {event: A}}`))
	testutil.Must(t, err)
	created := strings.Join(f.createKey("job", false, keepDefaults, "background, dropEchoes").Warnings, "\n")
	for name, want := range map[string]bool{"counted": true, "ordered": true, "plan": true, "on-site": true, "same-": false} {
		if strings.Contains(created, name) != want {
			t.Errorf("got %q, want %s named: %t", created, name, want)
		}
	}
	plain := f.createKey("plain", false, func(key *bus.WriteKey) { key.Background = nil }, "dropEchoes")
	if len(plain.Warnings) > 0 {
		t.Errorf("without background calls: got %q, want nothing", plain.Warnings)
	}
	for i, want := range []string{created, ""} {
		saved, err := f.UpdateKey(t.Context(), ann(), "plain", func(key *bus.WriteKey) { key.Background = []string{"*"} })
		testutil.Must(t, err)
		if got := strings.Join(saved.Warnings, "\n"); got != want {
			t.Errorf("update %d: got %q, want %q", i, got, want)
		}
	}
}
