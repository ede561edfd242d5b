package past_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/journal"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/cluster/past"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
	"github.com/usher-audiences/usher/rules/membership"
)

const paidTwice = `{audience: %s, when: {event: Paid, where: {price: {gte: 19.99}}, count: {gte: 2}, within: 1h}}`

// publishForms stores two events for each of several users, whose keys begin with a prefix.
func publishForms(t *testing.T, nc *nats.Conn, prefix string) {
	t.Helper()
	js, err := jetstream.New(nc)
	testutil.Must(t, err)
	store := func(key, header, value, body string) {
		m := &nats.Msg{Subject: "events." + prefix + key, Header: nats.Header{header: {value}}, Data: []byte(body)}
		testutil.Eventually(t, func() error {
			ack, err := js.PublishMsg(t.Context(), m)
			if err == nil && ack.Duplicate {
				return errors.New("the server's duplicate window has not passed")
			}
			return err
		})
	}
	plain := func(key string, price int) string {
		return fmt.Sprintf(`{"userId":%q,"event":"Paid","properties":{"price":%d}}`, prefix+key, price)
	}
	packed := func(key, price string) string {
		id := string([]byte{0xa0 + byte(len(prefix+key))}) + prefix + key
		return "\x83\xa6userId" + id + "\xa5event\xa4Paid\xaaproperties\x81\xa5price" + price
	}
	for i := range 2 {
		store("retry", nats.MsgIdHdr, prefix+"1", plain("retry", 20))
		store("reuse", nats.MsgIdHdr, prefix+"2", plain("reuse", 20+i))
		store("float", "Content-Type", "application/msgpack", packed("float", "\xca\x41\x9f\xeb\x85"))
		store("label", "Content-Type", "application/x-msgpack", packed("label", "\x14"))
	}
}

// upgradedNode returns a node that has taken over logs with the users "old-", and then received the users "new-".
func upgradedNode(t *testing.T) *testnode.Node {
	t.Helper()
	server := testserver.Start(t, embedded.Config{})
	login := server.Credentials()
	link := &bus.Config{InProcess: server.InProcess(), User: login.User, Password: login.Password, Token: login.Token}
	n := testnode.Start(t, node.Config{NATS: link})
	revision := n.Apply(fmt.Sprintf(paidTwice, "live"))
	n.Stop()
	nc := server.Connect().NATS()
	head := fmt.Appendf(nil, `{"revision":%d,"evaluation":19}`, revision)
	_, err := nc.Request("$KV."+subject.BucketDefinitions+".head", head, testutil.Timeout)
	testutil.Must(t, err)
	publishForms(t, nc, "old-")
	n.Restart()
	publishForms(t, nc, "new-")
	return n
}

func TestReadersAgreeAcrossTheTakeover(t *testing.T) {
	t.Parallel()
	n := upgradedNode(t)
	n.Apply(`{audience: unrelated, when: {trait: plan, eq: pro}}`) // an edit and a restart must keep the logs' ends
	n.Restart()
	n.Apply(`{audience: backfilled, when: {event: Paid, where: {price: {gte: 19.99, lt: 99}}, count: {gte: 2}, within: 2h}}`)
	now := send(t, n, "last", `"event":"Viewed"`)
	backtested := backtest(t, n, fmt.Sprintf(paidTwice, "draft"))
	for key, want := range map[membership.UserKey]bool{
		"old-retry": true, "old-reuse": true, "old-float": false, "old-label": false,
		"new-retry": false, "new-reuse": true, "new-float": true, "new-label": true,
	} {
		for reader, q := range map[string]past.Question{
			"the owner":      {Key: key, Audience: "live"},
			"a backfill":     {Key: key, Audience: "backfilled"},
			"an explanation": {Key: key, Draft: fmt.Sprintf(paidTwice, "draft"), At: now},
		} {
			got, err := node.ExplainMore(t.Context(), n.Conn().NATS(), q)
			testutil.Must(t, err)
			if got.Member != want {
				t.Errorf("%s, by %s: got member %v, want %v", key, reader, got.Member, want)
			}
		}
		if backtested[key] != want {
			t.Errorf("%s, by a backtest: got member %v, want %v", key, backtested[key], want)
		}
	}
	logs, err := journal.New(n.Conn().NATS(), 2)
	testutil.Must(t, err)
	for key, want := range map[membership.UserKey]int{"old-label": 0, "new-label": 2, "new-reuse": 2} {
		got, err := logs.Person(t.Context(), key, 100, 10)
		testutil.Must(t, err)
		if len(got.Events) != want || (want > 0 && got.Events[0].MessageID != "") {
			t.Errorf("timeline of %s: got %+v, want %d events without a messageId", key, got.Events, want)
		}
	}
}
