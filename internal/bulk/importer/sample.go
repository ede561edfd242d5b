package importer

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/internal/bulk/known"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// The codes of the warnings that suggest a misread source.
const (
	codeSource          = "source"
	codeMissingProperty = "missing_property"
)

// sampledKeysMax bounds the keys that are looked up.
const sampledKeysMax = 200

// Check describes a source before it is imported. Users are grouped by the hash of their key, so
// the first ones are a fair sample.
type Check struct {
	// From and Until are the times of the oldest and the newest valid event.
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
	// Known of the SampledKeys are users that the installation has seen. Both are 0 if no node responds.
	SampledKeys int                      `json:"sampledKeys"`
	Known       int                      `json:"known"`
	Conditions  []rules.SampledCondition `json:"conditions"`
}

func (b *Batch) newSample() *rules.ImportSample {
	var ids []uint64
	for _, t := range b.filled() {
		ids = append(ids, t.ID)
	}
	return b.history.Rules().NewImportSample(ids, b.now)
}

func (s *survey) addToSample(e *event) {
	s.sample.Add(e.call, e.name, e.at, e.body)
	n := len(s.keys)
	if n >= sampledKeysMax {
		return
	}
	if n == 0 || string(s.keys[n-1]) != e.key {
		s.keys = append(s.keys, membership.UserKey(strings.Clone(e.key)))
	}
}

// summarize returns the check of a planned batch. It asks the nodes about the sampled keys.
func (b *Batch) summarize(ctx context.Context, nc *nats.Conn) Check {
	c := Check{From: time.UnixMilli(b.oldest).UTC(), Until: time.UnixMilli(b.newest).UTC(), Conditions: b.survey.sample.Conditions()}
	if users, err := known.Users(ctx, nc, b.survey.keys); err == nil { // a dry run needs no node, and sending reports its absence
		c.SampledKeys, c.Known = users.Checked, users.Known
	}
	return c
}

// missingProperties warns of each property that conditions read and no usable event has.
func (b *Batch) missingProperties() (warnings []Warning) {
	const shown = 20
	for _, m := range b.survey.sample.Missing() {
		events := audience.Match{Call: m.Events.Call, Names: []string{m.Events.Name}}
		message := fmt.Sprintf("no row of %s has %s, which a condition reads", events.Label(), m.Path)
		if len(m.Present) > shown {
			m.Present = append(m.Present[:shown], "...")
		}
		if len(m.Present) > 0 {
			message += " (they have " + strings.Join(m.Present, ", ") + ")"
		}
		warnings = append(warnings, Warning{codeMissingProperty, message + "; rename its column, or name the object that holds it with --properties"})
	}
	return warnings
}
