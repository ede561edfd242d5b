package migrate

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// eachEvent visits the events that a partition's log retains, with their ingestion times.
func (m *migration) eachEvent(ctx context.Context, p int, visit func(event *partition.Message, at int64)) error {
	var at int64
	return m.conn.Scan(ctx, subject.LogStream(p), bus.Range{}, func(msg *jetstream.RawStreamMsg) error {
		event := &partition.Message{Seq: msg.Sequence, Time: msg.Time.UnixNano(), Payload: msg.Data}
		at = partition.LogTime(at, event)
		// Evaluation 1 has its own rule, which is neither of those in package logform.
		if strings.Contains(strings.ToLower(msg.Header.Get("Content-Type")), "msgpack") {
			event.Encoding = membership.LegacyMessagePack
		}
		if _, kind, _ := subject.ParseLog(msg.Subject); kind == subject.KindEvents {
			visit(event, at)
		}
		return nil
	})
}

// collectTexts maps the hashes of distinct values. Evaluation 1 hashed a text with its
// JSON quotes and later ones hash it without, so a hash can be converted only if some
// user's event still shows the value.
func (m *migration) collectTexts(ctx context.Context) error {
	var paths []string
	for _, r := range m.revisions {
		for _, d := range r.documents {
			for _, c := range d.stateful {
				if a, ok := c.(*audience.Aggregate); ok && a.Kind == audience.Distinct {
					paths = appendOnce(paths, a.Property)
				}
			}
		}
	}
	for p := 0; p < m.installation.Partitions && len(paths) > 0; p++ {
		if err := m.eachEvent(ctx, p, func(event *partition.Message, _ int64) { m.collectFrom(event, paths) }); err != nil {
			return err
		}
	}
	return nil
}

func (m *migration) collectFrom(event *partition.Message, paths []string) {
	decode := json.Unmarshal
	if event.Encoding == membership.LegacyMessagePack {
		decode = unmarshal
	}
	var body any
	if decode(event.Payload, &body) != nil {
		return // a rejected event
	}
	for _, path := range paths {
		if !strings.HasPrefix(path, "context.") && !strings.HasPrefix(path, "traits.") {
			path = "properties." + path
		}
		v := body
		for name := range strings.SplitSeq(path, ".") {
			v = asObject(v)[name]
		}
		switch v := v.(type) {
		case string:
			m.texts[hash(text(v))] = hash(v)
		case float64, bool:
			m.texts[hash(text(v))] = hash(text(v))
		}
	}
}
