//go:build databases

package accounts

import (
	"strings"
	"testing"
)

// used shows when an account has counted its copies. It is the count of near-quota.
const used = "---\n{attribute: reports, scope: account, value: {event: Report Created, within: {this: month}}}\n"

// TestGuideOnAnAgedInstallation has old members and a purged log. Acme's quota is 10,000.
func TestGuideOnAnAgedInstallation(t *testing.T) {
	t.Parallel()
	s := startService(t, accountsGuide, "accounts", "users")
	startWorker := s.buildWorker()
	s.exec(`
		INSERT INTO accounts VALUES ('hooli', 'trial', 10, now() + interval '1 day'), ('initech', 'pro', 10, NULL);
		INSERT INTO users VALUES ('ivy', 'initech', 'admin')`)
	s.apply(s.rules + used)
	s.sync()
	s.createReports("ann", "acme", 5000)
	s.createReports("bob", "acme", 1)
	s.createReports("di", "globex", 70)
	s.awaitValue("account:acme", "reports", 5001.0)
	s.awaitValue("account:globex", "reports", 70.0)

	s.node.Age()
	s.connect()

	t.Log("an entry that waited for the worker warns nobody who has raised their quota")
	s.createReports("ivy", "initech", 8)
	s.awaitMembers("near-quota", "account:initech")
	s.change(`UPDATE accounts SET quota = 100 WHERE id = 'initech'`)
	s.awaitMembers("near-quota")
	startWorker()
	s.awaitValue("ivy", "near_quota", false)
	s.expectNoEntry("quota-nudge", "ivy")

	t.Log("the 8,000th report reaches the administrator")
	s.createReports("ann", "acme", 2997)
	s.createReports("bob", "acme", 1)
	s.awaitValue("account:acme", "reports", 7999.0)
	s.expectNoEntry("near-quota", "account:acme")
	s.createReports("bob", "acme", 1)
	s.awaitMembers("near-quota", "account:acme")
	s.awaitMembers("quota-nudge", "ann")

	t.Log("an edit counts the reports that have left the log, and warns nobody")
	s.apply(strings.Replace(s.rules, "used >= 0.8", "used >= 0.7", 1) + used)
	s.awaitMembers("near-quota", "account:acme", "account:globex (old)")
	s.awaitValue("di", "near_quota", false)
	s.expectNoEntry("quota-nudge", "di")

	t.Log("the end of a trial is no downgrade")
	s.change(`UPDATE accounts SET plan = 'free' WHERE id IN ('acme', 'hooli')`)
	s.awaitValue("account:hooli", "plan", "free")
	s.awaitMembers("downgraded", "account:acme")

	t.Log("the sales alert names the people, the most active first")
	s.createReports("cy", "acme", 1)
	s.expectRequests(`{"account":"account:acme","people":["ann","bob","cy"]}`)
}
