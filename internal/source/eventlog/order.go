package eventlog

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/dryrun"
	"github.com/usher-audiences/usher/rules/membership"
)

// lineTime returns the time by which a line of a log is sorted.
func lineTime(line []byte) (int64, bool) {
	m, err := dryrun.ReadLine(line, membership.Placeholders{})
	if m.At != dryrun.FromTimestamp {
		return m.At, true
	}
	var head struct {
		Timestamp json.RawMessage `json:"timestamp"`
	}
	if err != nil || json.Unmarshal(m.Body, &head) != nil {
		return 0, false
	}
	at, err := membership.ParseTime(strings.Trim(string(head.Timestamp), `"`))
	return at, err == nil
}

// disorderMin is how far an event must lag behind an earlier line to count as out of order.
const disorderMin = time.Minute

// disorder counts the events that are out of order. Lines with their own ingestion time
// are not passed to it: their lateness was recorded on purpose.
type disorder struct {
	latest       int64
	events, late int
}

func (d *disorder) see(at int64) {
	d.events++
	if at < d.latest-disorderMin.Milliseconds() {
		d.late++
	}
	d.latest = max(d.latest, at)
}

// warning returns a message if any event was out of order, and "" otherwise.
func (d *disorder) warning(name string) string {
	if d.late == 0 {
		return ""
	}
	return fmt.Sprintf("warning: %s: %d of %d events are over a minute older than an earlier line and count as late; if the file is not in arrival order, pass --sort",
		name, d.late, d.events)
}
