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

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

const (
	contacts       = 400
	contactChanges = 20 // at each step

	// crmDefinitions takes the receiver's URL, the first and the last day of the sale, and its hours.
	crmDefinitions = `---
{sync: crm, directory: exports, path: crm.csv, key: id, columns: [tier, email, zone], every: 1s}
---
{audience: contacts, when: {trait: tier, exists: true}}
---
{audience: promoted, when: {changed: tier, within: 1d}, hold_for: 4s}
---
{destination: reminder, audience: promoted, mode: trigger, url: '%[1]s/reminder'}
---
{destination: welcome, audience: promoted, channel: email, map: {key: {formula: key}, type: entered}}
---
audience: sale
when: {changed: tier, within: 1d}
schedule: {start: %[2]s, end: %[3]s}
enter_during: %[4]s
---
{destination: sale-list, audience: sale, url: '%[1]s/sale-list'}
---
{destination: sale-mail, audience: sale, mode: trigger, url: '%[1]s/sale-mail'}
`
	daytime = "{hour: {gte: 9, lt: 21}, tz: {trait: zone, else: UTC}}"
)

// crm is the source of a stored sync, and the receiver of the messages that follow from it. Its contacts live where
// it is night. So a promoted contact gets a reminder, but their entry into the sale and their welcome wait.
type crm struct {
	*httptest.Server
	dir      string
	zone     string // of every contact
	promoted int    // the first so many contacts

	mu sync.Mutex
	// owed has the expected messages minus the received ones, by "PATH TYPE KEY".
	owed map[string]int
}

func contact(n int) string { return fmt.Sprint("contact", n) }

func newCRM(t *testing.T) *crm {
	c := &crm{dir: t.TempDir(), zone: program.ZoneAtHour(2), owed: make(map[string]int)}
	c.Server = httptest.NewServer(c)
	t.Cleanup(c.Close)
	c.export(t)
	return c
}

// definitions has a sale that is running, and the channel with quiet hours.
func (c *crm) definitions() string {
	date := func(days int) string { return time.Now().UTC().AddDate(0, 0, days).Format(time.DateOnly) }
	channel := c.channel() + "send_during: " + daytime + "\n"
	return channel + fmt.Sprintf(crmDefinitions, c.URL, date(-1), date(7), daytime)
}

// channel is the welcome's channel without quiet hours. Applying it sends the deferred messages.
func (c *crm) channel() string {
	return fmt.Sprintf("channel: email\nurl: %s/welcome\naddress: {trait: email}\nconsent: none\n", c.URL)
}

func (c *crm) export(t *testing.T) {
	table := []byte("id,tier,email,zone\n")
	for n := range contacts {
		tier := "basic"
		if n < c.promoted {
			tier = "gold"
		}
		table = fmt.Appendf(table, "%s,%s,%[1]s@example.com,%[3]s\n", contact(n), tier, c.zone)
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

// endNight moves the contacts to where it is day. Each promoted one is then owed all that has waited.
func (c *crm) endNight(t *testing.T) {
	for n := range c.promoted {
		c.owe("/sale-list entered "+contact(n), 1)
		c.owe("/sale-mail entered "+contact(n), 1)
		c.owe("/welcome entered "+contact(n), 1)
	}
	c.zone = program.ZoneAtHour(14)
	c.export(t)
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
