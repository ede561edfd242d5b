//go:build languages && compat

package pipeline

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	contacts       = 400
	contactChanges = 20 // at each step

	crmDefinitions = `{sync: crm, directory: exports, path: crm.csv, key: id, columns: [tier, renews], every: 1s}
---
{audience: contacts, when: {trait: tier, exists: true}}
---
{audience: promoted, when: {changed: tier, within: 1d}, hold_for: 4s}
---
{destination: reminder, audience: promoted, mode: trigger, url: '%[1]s/reminder'}
---
{audience: renewing, when: {trait: renews, within_next: %.0[2]fm, tz: America/Vancouver}}
---
{destination: renewal-mail, audience: renewing, mode: trigger, url: '%[1]s/renewal-mail'}
---
{destination: sale-list, audience: sale, url: '%[1]s/sale-list'}
---
{destination: sale-mail, audience: sale, mode: trigger, url: '%[1]s/sale-mail'}
`

	// saleDefinitions must precede the contacts. Until finalizing, a constant date matches no new user.
	saleDefinitions = `{attribute: sale_ends, value: {formula: "'%s'"}}
---
{audience: sale, when: {all: [{trait: tier, exists: true}, {attribute: sale_ends, within_next: 30d}]}}
`
)

// crm is the source of a stored sync, and the receiver of the messages that follow from it.
type crm struct {
	*httptest.Server
	dir      string
	renews   time.Time // a winter day's midnight in UTC
	promoted int       // the first so many contacts

	mu sync.Mutex
	// owed has the expected messages minus the received ones, by "PATH TYPE KEY".
	owed map[string]int
}

func contact(n int) string { return fmt.Sprint("contact", n) }

func newCRM(t *testing.T) *crm {
	c := &crm{dir: t.TempDir(), owed: make(map[string]int)}
	c.renews = time.Date(time.Now().Year()+1, time.January, 1, 0, 0, 0, 0, time.UTC)
	c.Server = httptest.NewServer(c)
	t.Cleanup(c.Close)
	c.export(t)
	return c
}

// definitions has a reminder that finalizing makes due. A winter day begins in Vancouver at 07:00 UTC, but at
// 08:00 by the release's zones, and the window ends in between.
func (c *crm) definitions() string {
	window := time.Until(c.renews.Add(7*time.Hour + 5*time.Minute))
	return fmt.Sprintf(crmDefinitions, c.URL, window.Minutes())
}

func (c *crm) export(t *testing.T) {
	table := []byte("id,tier,renews\n")
	for n := range contacts {
		tier := "basic"
		if n < c.promoted {
			tier = "gold"
		}
		table = fmt.Appendf(table, "%s,%s,%s\n", contact(n), tier, c.renews.Format(time.DateOnly))
	}
	partial := filepath.Join(c.dir, "partial")
	testutil.Must(t, os.WriteFile(partial, table, 0o600))
	testutil.Must(t, os.Rename(partial, filepath.Join(c.dir, "crm.csv")))
}

// change promotes further contacts, each of whom is owed a reminder.
func (c *crm) change(t *testing.T) {
	for range contactChanges {
		c.owe("/reminder entered "+contact(c.promoted), 1)
		c.promoted++
	}
	c.export(t)
}

// expectCorrection expects the entries that finalizing causes at the mirror. Of the triggers, only the reminder
// that was waiting is sent.
func (c *crm) expectCorrection() {
	for n := range contacts {
		c.owe("/sale-list entered "+contact(n), 1)
		c.owe("/renewal-mail entered "+contact(n), 1)
	}
}

func (c *crm) owe(message string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.owed[message] += n
}

func (c *crm) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var t struct{ Key, Type string }
	if json.NewDecoder(request.Body).Decode(&t) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	c.owe(request.URL.Path+" "+t.Type+" "+t.Key, -1)
}

func (c *crm) compare() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var wrong []string
	for message, n := range c.owed {
		switch {
		case n > 0:
			wrong = append(wrong, "missing: "+message)
		case n < 0:
			wrong = append(wrong, "repeated or not due: "+message)
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	slices.Sort(wrong)
	return fmt.Errorf("%d messages are wrong: %q", len(wrong), wrong[:min(len(wrong), findingsMax)])
}
