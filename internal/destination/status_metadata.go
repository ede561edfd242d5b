package destination

import (
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// State says whether a destination is sending.
type State string

// The states.
const (
	StateRunning   State = "running"
	StateThrottled State = "throttled" // waiting for Retry-After
	StateOutage    State = "outage"    // several users failed and none succeeded; probing
	StateBlocked   State = "blocked"   // 401, 403, a redirect or a refused address; probing
	StateDisabled  State = "disabled"  // 410; until it is resumed or changed
	StatePaused    State = "paused"    // by an operator or a restore, or with a campaign's channel or audience
	StateStopped   State = "stopped"   // no process runs it
)

// Counts are totals since a destination was created. A crash loses the last few
// seconds of them.
type Counts struct {
	Delivered    uint64          `json:"delivered" doc:"Transitions that the destination accepted, without redrives. A crash of the node can lose the last 5 seconds of each count."`
	Failures     uint64          `json:"failures" doc:"Failed requests, except 429 responses."`
	Throttled    uint64          `json:"throttled" doc:"429 responses."`
	DeadLettered uint64          `json:"deadLettered" doc:"Transitions that became dead letters."`
	Gaps         uint64          `json:"gaps" doc:"Times that a user's transitions were dropped before the destination read them."`
	Skipped      map[Skip]uint64 `json:"skipped,omitempty" doc:"Transitions that were not sent, by reason."`
	Deferred     uint64          `json:"deferred,omitempty" doc:"Messages that were put off until their channel's hours. They are not in pending, and later count as delivered, skipped or dead-lettered."`

	LastError   string    `json:"lastError,omitempty" doc:"The latest failure."`
	LastErrorAt time.Time `json:"lastErrorAt,omitzero"`
}

// reportKey names the report in a consumer's metadata. A subscriber may write
// there, nodes can read it, and backups include it.
const reportKey = bus.DestinationKey

// report is the status that the active engine publishes.
type report struct {
	Counts
	State State `json:"state"`
	// Trigger is set for a webhook that is one, because only its runner knows its mode.
	Trigger bool `json:"trigger,omitempty"`
	// Revision is that of the engine that wrote the report.
	Revision string `json:"revision,omitempty"`
	// Problem is why a node could not start the engine.
	Problem string `json:"problem,omitempty"`
}

func readReport(cfg *jetstream.ConsumerConfig) (r report) {
	_ = json.Unmarshal([]byte(cfg.Metadata[reportKey]), &r) // absent: all zero
	if cfg.Metadata[reportKey] == "" && cfg.Metadata[bus.RestoredKey] != "" {
		r.State = StatePaused // a restored webhook of 0.1.0, which wrote no report
	}
	return r
}

func (r *report) encode() string {
	data, _ := json.Marshal(r) // it has no value that can fail
	return string(data)
}

// tally collects Counts from concurrent requests.
type tally struct {
	mu     sync.Mutex
	counts Counts
}

func (t *tally) change(f func(*Counts)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f(&t.counts)
}

func (t *tally) snapshot() Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.counts
	c.Skipped = maps.Clone(c.Skipped)
	return c
}

func (t *tally) throttle() { t.change(func(c *Counts) { c.Throttled++ }) }

func (t *tally) fail(result *preset.Result) {
	t.change(func(c *Counts) { c.Failures++ })
	t.note(result)
}

// note makes a response the latest failure.
func (t *tally) note(result *preset.Result) {
	t.change(func(c *Counts) { c.LastError, c.LastErrorAt = describe(result.Err), time.Now().UTC() })
}

func (t *tally) settle(outcomes []outcome) {
	t.change(func(c *Counts) {
		for _, o := range outcomes {
			switch {
			case o.skip == skipIgnored:
			case o.skip == QuietHours && o.wasDeferred(): // its first night was counted
			case o.skip == QuietHours:
				c.Deferred++
			case o.skip != "" && o.reopened != nil: // its first skip was counted
			case o.skip != "":
				if c.Skipped == nil {
					c.Skipped = make(map[Skip]uint64)
				}
				c.Skipped[o.skip]++
			case o.failure != "":
				c.DeadLettered++
				c.LastError, c.LastErrorAt = o.failure, time.Now().UTC()
			default:
				c.Delivered++
			}
		}
	})
}
