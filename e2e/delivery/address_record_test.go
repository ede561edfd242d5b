package delivery

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

func (s *site) recordOf(canonical string) address.Status {
	s.Helper()
	found, err := node.Ask[address.ReadResponse](s.Context(), s.client.Conn(), address.SubjectRead, address.ReadRequest{Addresses: []string{canonical}}, testutil.Timeout)
	testutil.Must(s, err)
	return found.Records[0]
}

func (s *site) changeRecords(change address.Change, canonical ...string) error {
	_, err := node.Ask[struct{}](s.Context(), s.client.Conn(), address.SubjectChange, address.ChangeRequest{Addresses: canonical, Change: change}, testutil.Timeout)
	return err
}

// optOutWithAddress subscribes a user, unsubscribes them from a page, and waits until their address has that.
func (s *site) optOutWithAddress(user string) {
	s.Helper()
	s.send(user, `{"type":"identify","userId":%q,"traits":{"email":"%[1]s@shop.example","newsletter":true}}`, user)
	s.send(user, `{"type":"identify","userId":%q,"origin":"public","traits":{"newsletter":false}}`, user)
	s.until("the address has the opt-out", func() bool { return s.recordOf(user + "@shop.example").OptOuts["newsletter"] > 0 })
}

func (s *site) wantListed(want ...rules.Channel) uint64 {
	s.Helper()
	m, err := s.control.Conn().Definitions().Manifest(s.Context())
	testutil.Must(s, err)
	if !slices.Equal(m.Channels, want) {
		s.Fatalf("the channels of revision %d: got %+v, want %+v", m.Revision, m.Channels, want)
	}
	return m.Revision
}

func TestRevisionsListTheChannels(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{Kinds: kinds(), OpenDestination: open})
	s, r := connect(t, n), receive(t, always(http.StatusOK))
	email := rules.Channel{Name: "email", Address: "email", Consent: "newsletter"}
	s.apply(channelRules, r.URL, "")
	first := s.wantListed(email)
	s.apply(channelRules, r.URL, oneADay)
	if got := s.wantListed(email); got != first {
		t.Errorf("the revision after a change of the limit: got %d, want %d", got, first)
	}
	s.apply("{channel: sms, url: '%s', address: {trait: phone, region: US}, consent: none}", r.URL)
	s.apply("{audience: other, when: {event: A, within: 1d}}")
	s.wantListed(email, rules.Channel{Name: "sms", Address: "phone", Region: "US"})
	_, err := s.control.Apply(t.Context(), control.Actor{Name: "test"}, &control.Request{Delete: []control.Ref{{Kind: control.KindChannel, Name: "sms"}}})
	testutil.Must(s, err)
	revision := s.wantListed(email)

	// An earlier release has stored the channel, and no list.
	definitions := n.Conn().Definitions()
	change, err := definitions.PlanChannels(t.Context(), bus.Change{Revision: revision}, map[string]*rules.Channel{"email": nil})
	testutil.Must(s, err)
	_, err = definitions.Make(t.Context(), change)
	testutil.Must(s, err)
	s.wantListed()
	n.Restart()
	s = connect(t, n)
	s.wantListed(email)
	s.optOutWithAddress("ann")
}

func TestAddressRecordOutlastsItsUserAndIsNoUser(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{Kinds: kinds(), OpenDestination: open})
	s := connect(t, n)
	s.applyActive(channelRules, receive(t, always(http.StatusOK)).URL, "")
	s.optOutWithAddress("ann")
	var bounced []string
	for i := range 50 {
		bounced = append(bounced, fmt.Sprintf("gone%d@shop.example", i))
	}
	testutil.Must(s, s.changeRecords(address.Change{Block: true}, bounced...))
	if err := s.changeRecords(address.Change{Block: true}, "fine@shop.example", "Not@Normalized.example"); err == nil || !s.recordOf("fine@shop.example").Empty() {
		t.Errorf("a request with a bad address: got %v and %+v, want an error and no record", err, s.recordOf("fine@shop.example"))
	}
	if got := n.Status().Total.Sessions; got > 1 {
		t.Errorf("cached users: got %d, want at most 1", got)
	}
	_, err := node.Ask[struct{}](t.Context(), s.client.Conn(), subject.RequestForget, map[string]string{"key": "ann"}, testutil.Timeout)
	testutil.Must(s, err)

	n.Age()
	s = connect(t, n)
	s.applyActive("{audience: everybody, when: {not: {event: A, within: 1d}}}")
	page, err := node.Ask[node.MembersPage](t.Context(), s.client.Conn(), subject.RequestMembers, map[string]string{"audience": "everybody"}, testutil.Timeout)
	testutil.Must(s, err)
	var stored []membership.UserKey
	_, ends, err := n.Conn().CountSnapshots(t.Context())
	testutil.Must(s, err)
	testutil.Must(s, n.Conn().EachSnapshot(t.Context(), ends, func(key membership.UserKey, _ []byte) error {
		stored = append(stored, key)
		return nil
	}))
	if len(page.Members)+len(stored) > 0 {
		t.Errorf("got the members %v and the stored users %q, want none", page.Members, stored)
	}

	restored := startSite(t, restore(s, s.backup()))
	for _, s := range []*site{s, restored.site} {
		if ann, gone := s.recordOf("ann@shop.example"), s.recordOf(bounced[0]); ann.OptOuts["newsletter"] == 0 || gone.BlockedAt == 0 {
			t.Errorf("the records: got %+v and %+v, want an opt-out and a block", ann, gone)
		}
	}
}

func TestDamagedAddressRecordIsRebuiltFromTheLog(t *testing.T) {
	t.Parallel()
	const to = "gone@shop.example"
	n := testnode.Start(t, node.Config{Installation: bus.Installation{Partitions: 1}})
	s := connect(t, n)
	testutil.Must(s, s.changeRecords(address.Change{Block: true}, to))
	testutil.Must(s, s.changeRecords(address.Change{OptOuts: map[string]int64{"newsletter": 0}}, to))
	n.Restart()
	secret, err := n.Conn().Definitions().AddressSecret(t.Context())
	testutil.Must(s, err)
	name, err := subject.BucketKey(string(address.Secret(secret).Key(to)))
	testutil.Must(s, err)
	installation := n.Installation()
	_, err = n.Conn().NATS().Request(installation.Snapshots().Prefix(0)+name, []byte("damaged"), testutil.Timeout)
	testutil.Must(s, err)

	n.Restart()
	if got := connect(t, n).recordOf(to); got.BlockedAt == 0 || got.OptOuts["newsletter"] == 0 {
		t.Errorf("the record: got %+v, want a block and an opt-out", got)
	}
}
