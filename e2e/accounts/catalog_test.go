//go:build databases

package accounts

import (
	"regexp"
	"testing"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

// publishExample runs the guide's `usher publish` for a user.
func (s *service) publishExample(user string) {
	s.t.Helper()
	command := regexp.MustCompile(`usher publish ` + user + ` '(.*)'`)
	for _, block := range program.CodeBlocks(s.t, catalogGuide, "sh") {
		if found := command.FindStringSubmatch(block); found != nil {
			s.publish(user, found[1])
			return
		}
	}
	s.t.Fatalf("the guide publishes nothing for %s", user)
}

func (s *service) publish(user, event string) {
	s.t.Helper()
	_, err := s.node.Conn().NATS().Request(subject.Events(subject.Token(user)), []byte(event), testutil.Timeout)
	testutil.Must(s.t, err)
}

func TestCatalogGuideOnAnAgedInstallation(t *testing.T) {
	t.Parallel()
	s := startService(t, catalogGuide, "products", "accounts")
	s.exec(`INSERT INTO accounts VALUES ('hooli', 'trial', now() + interval '1 day')`)

	t.Log("a first deploy has the log's history, and is no news")
	s.publish("bob", `{"event": "Product Viewed", "userId": "bob", "properties": {"product_id": "hat", "product_id.brand": "Acme"}}`)
	s.publish("cy", `{"event": "Product Viewed", "userId": "cy", "properties": {"product_id": "boot"}}`)
	s.publish("cy", `{"type": "identify", "userId": "cy", "traits": {"account_id": "hooli"}}`)
	s.apply(s.rules)
	s.sync()
	s.awaitMembers("acme-fan", "cy (old)")
	s.awaitMembers("trial-ending", "cy (old)")

	s.publishExample("ann")
	s.publishExample("di")
	s.awaitMembers("acme-fan", "ann", "cy (old)")
	s.node.Age()
	s.connect()

	t.Log("a row that leaves and returns sends nothing")
	s.exec(`INSERT INTO products VALUES ('cap', 'Cap', 'Zed', 10, false), ('mule', 'Mule', 'Zed', 50, true)`)
	s.sync()
	s.publish("ed", `{"event": "Product Viewed", "userId": "ed", "properties": {"product_id": "cap"}}`)
	s.change(`DELETE FROM products WHERE id = 'cap'`)
	s.change(`INSERT INTO products VALUES ('cap', 'Cap', 'Zed', 10, true)`)
	s.awaitMembers("back-in-stock", "ed (old)")

	t.Log("a restock reaches the stored users who looked")
	s.change(`UPDATE products SET in_stock = true, price = 80 WHERE id = 'boot'`)
	s.expectRequests(
		`{"products":[{"name":"Boot","price":80}],"user":"ann"}`,
		`{"products":[{"name":"Boot","price":80}],"user":"cy"}`,
	)

	t.Log("a trial's end reaches the account's users, until it pays")
	s.change(`UPDATE accounts SET trial_ends = now() + interval '2 days'`)
	s.awaitMembers("trial-ending", "cy (old)", "di")
	s.change(`UPDATE accounts SET plan = 'pro' WHERE id = 'globex'`)
	s.awaitMembers("trial-ending", "cy (old)")
}
