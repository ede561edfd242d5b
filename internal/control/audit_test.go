package control

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestAuditedOutcomes(t *testing.T) {
	t.Parallel()
	f := install(t)
	lost, refused := errors.New("no response"), Refusef(CodeExists, "taken")
	for _, outcome := range [][2]error{{nil, nil}, {ErrUnchanged, nil}, {refused, refused}, {lost, lost}} {
		err := f.Audited(t.Context(), ann(), &Entry{Action: "a.b"}, func() error {
			if records := f.records(); len(records) == 0 || !records[len(records)-1].Unconfirmed {
				t.Errorf("got %+v before the change, want the record that a crash would leave", records)
			}
			return outcome[0]
		})
		if !errors.Is(err, outcome[1]) {
			t.Errorf("got %v, want %v", err, outcome[1])
		}
	}
	f.expectActions("a.b", "a.b?")
}

func TestNoChangeWithoutRecord(t *testing.T) {
	t.Parallel()
	f := install(t)
	testutil.Must(t, f.conn.Records(auditKind).Put(t.Context(), auditHead, []byte("damaged")))
	if _, err := f.Apply(t.Context(), ann(), f.request(buyers)); err == nil {
		t.Error("the definition was applied")
	}
	if revision, err := f.conn.Definitions().Newest(t.Context()); err != nil || revision != 0 {
		t.Errorf("got revision %d, %v, want none", revision, err)
	}
}

// ids pages through the records that match.
func (f *fixture) ids(q AuditQuery) (ids []uint64) {
	f.t.Helper()
	for {
		page, err := f.Audit(f.t.Context(), &q)
		testutil.Must(f.t, err)
		if q.Limit > 0 && len(page.Records) > q.Limit {
			f.t.Errorf("got %d records with limit %d", len(page.Records), q.Limit)
		}
		for i := range page.Records {
			ids = append(ids, page.Records[i].ID)
		}
		if q.Before = page.Next; page.Next == 0 {
			return ids
		}
	}
}

func TestAuditFilters(t *testing.T) {
	t.Parallel()
	f := install(t)
	ci := Actor{Name: "ci", Kind: "token", Via: ViaAPI}
	testutil.Must(t, f.Record(t.Context(), ann(), oneItem("keys.create", Item{Name: "shop"}, "")))
	testutil.Must(t, f.Record(t.Context(), ci, oneItem("keys.revoke", Item{Name: "shop"}, "")))
	testutil.Must(t, f.Record(t.Context(), ci, &Entry{Action: "keystone.x", Items: make([]Item, itemsMax+7)}))
	records := f.records()
	for _, c := range []struct {
		query AuditQuery
		want  []uint64
	}{
		{AuditQuery{Limit: 1}, []uint64{3, 2, 1}},
		{AuditQuery{Before: 3}, []uint64{2, 1}},
		{AuditQuery{Before: 1}, nil},
		{AuditQuery{Actor: "ci", Limit: 1}, []uint64{3, 2}},
		{AuditQuery{Actor: "token:ci"}, []uint64{3, 2}},
		{AuditQuery{Actor: "account:ci"}, nil},
		{AuditQuery{Via: ViaCLI}, []uint64{1}},
		{AuditQuery{Action: "keys"}, []uint64{2, 1}},
		{AuditQuery{Action: "keys.revoke", Name: "shop"}, []uint64{2}},
		{AuditQuery{Since: records[0].Time, Until: records[2].Time.Add(time.Millisecond)}, []uint64{3, 2, 1}},
		{AuditQuery{Since: records[2].Time.Add(time.Millisecond)}, nil},
		{AuditQuery{Until: records[0].Time}, nil},
	} {
		if got := f.ids(c.query); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v, want %v", c.query, got, c.want)
		}
	}
	if last := records[2]; len(last.Items) != itemsMax || last.Omitted != 7 {
		t.Errorf("got %d items and %d omitted", len(last.Items), last.Omitted)
	}
	for _, q := range []AuditQuery{{Limit: AuditPageMax + 1}, {Via: "web"}} {
		if _, err := f.Audit(t.Context(), &q); CodeOf(err) != CodeInvalid {
			t.Errorf("%+v: got %v, want a refusal", q, err)
		}
	}
}

func TestAuditOverwritesOldest(t *testing.T) {
	t.Parallel()
	f := install(t)
	record := func() { testutil.Must(t, f.Record(t.Context(), ann(), &Entry{Action: "a.b"})) }
	record()
	record()
	head, err := json.Marshal(auditCounter{ID: AuditMax - 1})
	testutil.Must(t, errors.Join(err, f.conn.Records(auditKind).Put(t.Context(), auditHead, head)))
	record()
	record()
	if got := f.ids(AuditQuery{Before: 10}); !slices.Equal(got, []uint64{2}) {
		t.Errorf("the oldest are %v, want record 1 overwritten", got)
	}
	page, err := f.Audit(t.Context(), &AuditQuery{})
	if err != nil || len(page.Records) != 2 || page.Records[0].ID != AuditMax+1 || page.Next != AuditMax+2-auditScanMax {
		t.Errorf("got %+v, %v, want two records and a bounded scan", page, err)
	}
}

func TestCredentialsAreAuditedWithoutSecrets(t *testing.T) {
	t.Parallel()
	f, ctx := install(t), t.Context()
	refused := func(err error, want Code) {
		t.Helper()
		if CodeOf(err) != want {
			t.Errorf("got %v, want code %s", err, want)
		}
	}
	key, err := f.CreateKey(ctx, ann(), "shop", true, keepDefaults)
	testutil.Must(t, err)
	value := key.Value
	_, err = f.CreateKey(ctx, ann(), "shop", false, keepDefaults)
	refused(err, CodeExists)
	_, err = f.UpdateKey(ctx, ann(), "shop", func(k *bus.WriteKey) { k.Origins = []string{"shop.example"} })
	refused(err, CodeInvalid)
	for range 2 {
		_, err = f.UpdateKey(ctx, ann(), "shop", func(k *bus.WriteKey) { k.Rate = 5 })
		testutil.Must(t, err)
	}
	testutil.Must(t, f.RevokeKey(ctx, ann(), value))
	refused(f.RevokeKey(ctx, ann(), value), CodeNotFound)

	secret, err := f.CreateToken(ctx, ann(), &auth.Token{Name: "ci", Scope: auth.Edit}, time.Hour)
	testutil.Must(t, err)
	testutil.Must(t, f.RevokeToken(ctx, ann(), secret))
	refused(f.RevokeToken(ctx, ann(), secret), CodeNotFound)

	const password = "correct horse battery"
	_, err = f.PutAccount(ctx, ann(), "bob", auth.Editor, "short")
	refused(err, CodeInvalid)
	for range 2 {
		_, err = f.PutAccount(ctx, ann(), "bob", auth.Editor, password)
		testutil.Must(t, err)
	}
	testutil.Must(t, f.RemoveAccount(ctx, ann(), "bob"))
	refused(f.RemoveAccount(ctx, ann(), "bob"), CodeNotFound)

	for range 2 {
		_, err = f.EditPlaceholders(ctx, ann(), &PlaceholderEdit{Add: []string{"guest-77"}})
		testutil.Must(t, err)
	}
	f.expectActions("keys.create", "keys.update", "keys.revoke", "tokens.create", "tokens.revoke",
		"accounts.create", "accounts.reset", "accounts.remove", "placeholders.edit")
	if r := f.records(); r[1].Detail != "rate" || r[2].Items[0].Name != "shop" || r[4].Items[0].Name != "ci" || r[8].Revision != 1 {
		t.Errorf("got %+v", r)
	}
	testutil.Must(t, f.conn.Records(auditKind).Each(ctx, func(_ string, data []byte) error {
		for _, hidden := range []string{value, key.Secret, secret, password, "guest-77"} {
			if strings.Contains(string(data), hidden) {
				t.Errorf("%s holds %q", data, hidden)
			}
		}
		return nil
	}))
}
