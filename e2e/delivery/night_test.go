//go:build unix

package delivery

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/report/why"
	"github.com/usher-audiences/usher/internal/testutil"
)

// saleRules take the vendor's URL, another receiver's, the sale's start and end, and the hours. In UTC, those are 00:00
// to 12:00 in Tokyo, 05:00 to 17:00 in Dubai, and 13:00 to 01:00 in La Paz.
const saleRules = `
- channel: email
  url: '%[1]s'
  headers: {Authorization: '${KEY}'}
  address: {trait: email}
  consent: none
  limit: {count: 7, within: 1d}
  send_during: %[5]s
- audience: sale
  when: {event: Viewed, within: 30d}
  schedule: {start: '%[3]s', end: '%[4]s'}
- {audience: banner, when: {audience: sale}}
- audience: announcement
  follow: true
  when: {audience: sale}
  schedule: {start: '%[3]s', announce: true}
  max_entries: {count: 1, per: lifetime, new_entries_only: true}
  enter_during: %[5]s
- audience: price-drop
  when: {event: Viewed, where: {sku: boots}, since: Ordered, within: 30d}
  schedule: {start: '%[3]s', announce: true}
  max_entries: {count: 1, per: lifetime, new_entries_only: true}
- audience: reminder
  when: {event: Added, since: Ordered, within: 7d}
  hold_for: 1h
  max_entries: {count: 1, within: 7d}
  enter_during: %[5]s
- {entity: parcel, id: id, events: [Shipped], owned: true, created_by: Shipped}
- {audience: shipped, scope: parcel, when: {event: Shipped, within: 7d}}
- {destination: announcement, audience: announcement, channel: email}
- {destination: price-drop, audience: price-drop, channel: email}
- {destination: reminder, audience: reminder, channel: email}
- {destination: shipped, audience: shipped, channel: email}
- {destination: sale-mirror, audience: sale, url: '%[2]s'}
- {audience: after-sale, when: {all: [{event: Ordered, within: 30d}, {not: {audience: sale}}]}}
- {destination: sale, audience: sale, channel: email}
- {destination: banner, audience: banner, channel: email}
- {destination: after-sale, audience: after-sale, channel: email}
`

// sale is an installation of the real binary whose clock the test sets. The first node runs NATS, and lacks the vendor's
// secret, so the test knows which node sends.
type sale struct {
	*site
	binary         string
	server         *program.Node
	clock          *program.Clock
	midnight       time.Time // before the sale's start, in UTC
	vendor, mirror *receiver
	mail           []string // that the vendor should have accepted so far
}

func startSale(t *testing.T) *sale {
	t.Helper()
	binary, err := program.BuildWithClock("../../cmd/usher")
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(filepath.Dir(binary))) })
	s := &sale{site: &site{TB: t}, binary: binary, clock: program.NewClock(t)}
	s.midnight = time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, 1)
	s.vendor, s.mirror = receive(t, always(http.StatusServiceUnavailable)), receive(t, always(http.StatusOK))
	s.setClock(15, 30)
	s.serve(program.NodeConfig{Data: t.TempDir()})
	return s
}

// serve starts the node that runs NATS, and connects to it.
func (s *sale) serve(c program.NodeConfig) {
	s.server = s.startNode(c)
	conn, err := bus.Connect(s.Context(), bus.Config{URL: s.server.NATS, User: "operator", Password: "operator"})
	testutil.Must(s, err)
	s.Cleanup(conn.Close)
	s.client, err = usher.FromConn(conn.NATS())
	testutil.Must(s, err)
	s.Cleanup(s.client.Close)
	s.control, s.service = control.New(conn, control.Config{}), destination.NewService(conn, destination.ServiceConfig{})
}

func (s *sale) at(hour, minute int) time.Time {
	return s.midnight.Add(time.Duration(hour*60+minute) * time.Minute)
}

func (s *sale) setClock(hour, minute int) { s.clock.Set(s, time.Until(s.at(hour, minute))) }

func (s *sale) startNode(c program.NodeConfig) *program.Node {
	c.Binary, c.Env = s.binary, []string{s.clock.Variable(), "KEY=secret"}
	c.Flags = append(c.Flags, "--partitions=2")
	for _, r := range []*receiver{s.vendor, s.mirror} {
		c.Flags = append(c.Flags, "--destination-allow-private="+r.Listener.Addr().String())
	}
	return program.StartNode(s, c)
}

func (s *sale) secretFlag() string { return "--destination-secret=KEY=" + s.vendor.URL }

func (s *sale) startSender(name string) *program.Node {
	sender := s.startNode(program.NodeConfig{NATS: s.server.NATS, Flags: []string{"--name", name, s.secretFlag()}})
	s.awaitWatchers()
	return sender
}

// awaitWatchers waits until every node has found the record of gaps current. One that has not would take a jump of
// the clock for an outage, and the triggers would hold their entries for five minutes.
func (s *sale) awaitWatchers() {
	s.Helper()
	request := destination.CaughtUpRequest{Key: "luz"}
	testutil.Eventually(s, func() error {
		for range 30 { // a random node responds
			got, err := node.Ask[destination.CaughtUp](s.Context(), s.client.Conn(), destination.SubjectCaughtUp, request, testutil.Timeout)
			if err != nil {
				return err
			}
			inGap := got.Gaps != nil && !got.Gaps.OpenSince.IsZero()
			if got.Behind != "" || inGap {
				return fmt.Errorf("got %q behind and the gaps %+v, want neither", got.Behind, got.Gaps)
			}
		}
		return nil
	})
}

func (s *sale) launch() {
	const hours = "{hour: {gte: 9, lt: 21}, tz: {trait: timezone, else: America/La_Paz}}"
	start, end := s.at(16, 30).Format(time.RFC3339), s.at(24+6, 0).Format(time.RFC3339)
	file := filepath.Join(s.TempDir(), "sale.yaml")
	testutil.Must(s, os.WriteFile(file, fmt.Appendf(nil, saleRules, s.vendor.URL, s.mirror.URL, start, end, hours), 0o600))
	s.command("apply", file, "--nats", s.server.NATS)
}

func (s *sale) command(args ...string) {
	s.Helper()
	cmd := exec.Command(s.binary, args...)
	cmd.Env = []string{s.clock.Variable()}
	if p := program.Start(s, cmd); p.End(s) != 0 {
		s.Fatalf("%q: %s%s", args, p.Out, p.Err)
	}
}

// loseAndRestore makes a backup, kills both nodes, and resumes every destination on one restored node.
func (s *sale) loseAndRestore(sender *program.Node) {
	file, data := filepath.Join(s.TempDir(), "night.zip"), s.TempDir()
	s.command("backup", file, "--nats", s.server.NATS)
	s.client.Close()
	s.control.Conn().Close()
	sender.Kill(s)
	s.server.Kill(s)

	s.command("restore", file, "--data", data)
	s.serve(program.NodeConfig{Data: data, Flags: []string{s.secretFlag()}})
	s.awaitWatchers()
	all, err := s.service.Statuses(s.Context())
	testutil.Must(s, err)
	for i := range all {
		s.command("destinations", "resume", all[i].Name, "--nats", s.server.NATS)
	}
}

// inboxOf returns an id's address. "luz" and "luz.guest" have the same.
func inboxOf(id string) string { return strings.TrimSuffix(id, ".guest") + "@example.com" }

// shop gives somebody an address, a zone from their browser, a viewed product and a cart.
func (s *sale) shop(field, id, zone string) {
	s.send(id, `{"type":"identify",%q:%q,"traits":{"email":%q}}`, field, id, inboxOf(id))
	s.send(id, `{"type":"identify",%q:%q,"origin":"public","traits":{"timezone":%s}}`, field, id, zone)
	s.send(id, `{"event":"Viewed",%q:%q,"properties":{"sku":"boots"}}`, field, id)
	s.send(id, `{"event":"Added",%q:%q}`, field, id)
}

// awaitWhy waits until each campaign's sentence about a key contains a text.
func (s *sale) awaitWhy(key usher.UserKey, text string, campaigns ...string) {
	s.Helper()
	testutil.Eventually(s, func() error {
		report, err := node.Ask[why.Report](s.Context(), s.client.Conn(), why.Subject, why.Request{Key: key}, testutil.Timeout)
		if err != nil {
			return err
		}
		for _, name := range campaigns {
			says := func(a why.Answer) bool { return a.Destination == name && strings.Contains(a.Sentence, text) }
			if !slices.ContainsFunc(report.Answers, says) {
				return fmt.Errorf("why %s: got %+v, want %q for %s", key, report.Answers, text, name)
			}
		}
		return nil
	})
}

// awaitMail waits until a user has had the messages of some campaigns.
func (s *sale) awaitMail(user string, campaigns ...string) {
	s.Helper()
	s.awaitWhy(usher.UserKey(user), "Sent at", campaigns...)
	for _, name := range campaigns {
		s.mail = append(s.mail, name+" "+inboxOf(user))
	}
}

// awaitMirrored waits until the mirror has an entry and an exit of each key.
func (s *sale) awaitMirrored(keys ...string) {
	s.Helper()
	for _, key := range keys {
		s.until("the mirror has both transitions of "+key, func() bool {
			return slices.Contains(s.mirror.got(), key+" entered") && slices.Contains(s.mirror.got(), key+" exited")
		})
	}
}

func TestSaleGoesThroughANight(t *testing.T) {
	t.Parallel()
	s, all := startSale(t), []string{"announcement", "price-drop", "reminder"}
	sender := s.startSender("first")
	s.launch()
	for user, zone := range map[string]string{
		"kei": `"Asia/Tokyo"`, "dana": `"Asia/Dubai"`, "buyer": `"Asia/Dubai"`, "luz": `"America/La_Paz"`, "untidy": "9",
	} {
		s.shop("userId", user, zone)
	}
	s.shop("anonymousId", "phone", `"Asia/Tokyo"`)
	s.send("kei", `{"type":"identify","userId":"kei","traits":{"timezone":null}}`) // an empty cell of a sync
	s.awaitWhy("luz", "Waiting for the campaign's start", "announcement", "price-drop")

	// The sale starts at night in Tokyo, and during the vendor's outage.
	s.setClock(16, 40)
	s.send("kei", `{"event":"Shipped","userId":"kei","properties":{"id":1}}`)
	s.awaitWhy("kei", "(09:00 in Asia/Tokyo)", append(all, "shipped")...)
	s.awaitWhy("dana", "Due since", all...)
	s.until("the vendor has refused messages", func() bool { return s.vendor.count() >= 12 })

	// Night falls in Dubai, and the vendor recovers.
	s.setClock(17, 5)
	s.awaitWhy("dana", "(09:00 in Asia/Dubai)", all...)
	s.awaitWhy("buyer", "(09:00 in Asia/Dubai)", all...)
	s.vendor.set(always(http.StatusOK))
	s.awaitMail("luz", all...)
	s.awaitMail("untidy", all...)

	s.setClock(21, 0)
	s.send("buyer", `{"event":"Ordered","userId":"buyer"}`)
	s.send("gus", `{"type":"identify","userId":"gus","traits":{"email":%q}}`, inboxOf("gus"))
	s.signIn("phone", "gus")
	s.awaitWhy("buyer", "no longer met; it had waited for the channel's sending hours", "price-drop", "reminder")
	s.awaitWhy("gus", "(09:00 in Asia/Tokyo)", all...)
	if got := s.funnel("price-drop"); got.Delivered != 2 || got.Pending != 3 || got.QuietHours != 3 || got.Skipped[destination.SkipLeft] != 1 {
		t.Errorf("the funnel at night: got %+v, want 2 delivered, 3 in quiet hours and 1 who has left", got)
	}
	second := s.startSender("second")
	sender.Kill(t)
	s.wantMail(s.vendor, s.mail...)

	s.setClock(24, 1)
	s.awaitMail("kei", append(all, "shipped")...)
	s.awaitMail("gus", all...)
	s.wantMail(s.vendor, s.mail...)

	// Luz has had both announcements, and now shops as a guest in Dubai. A restore forgets neither them nor who waits.
	s.shop("anonymousId", "luz.guest", `"Asia/Dubai"`)
	s.awaitWhy("luz.guest", "UTC: an announcement goes to each address once", "price-drop")
	s.awaitWhy("luz.guest", "as things stand: an announcement goes to each address once", "announcement")
	s.loseAndRestore(second)

	s.setClock(24+5, 1)
	s.awaitMail("dana", all...)
	s.awaitMail("buyer", "announcement")
	s.awaitMail("luz.guest", "reminder", "sale", "banner") // these are no announcements
	s.awaitWhy("luz.guest", "Not sent", "announcement")
	if got := s.funnel("announcement"); got.Skipped[destination.SkipDuplicateAddress] != 1 {
		t.Errorf("the announcement's funnel: got %+v, want 1 duplicate address", got)
	}

	// The sale's own start and end fire no trigger, also through a reference, but reach its mirror.
	s.setClock(24+6, 1)
	s.awaitWhy("buyer", "Qualified before", "sale", "banner", "after-sale")
	s.awaitMirrored("kei", "dana", "buyer", "luz", "untidy", "phone", "gus")
	s.wantMail(s.vendor, s.mail...)
}
