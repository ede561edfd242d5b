package forward

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/ingest"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// errMarker is the error for a message that only marks a deletion or sets a schedule. It is no event, and no loss.
var errMarker = errors.New("it marks a deletion or sets a schedule")

// mapping turns the messages of one stream into events.
type mapping struct {
	stream       string
	columns      source.EventColumns
	converter    *source.MessageConverter
	placeholders membership.Placeholders
	background   rules.Names
	// digest is the same for forwarders that make the same events of a message.
	digest string
}

func newMapping(cfg *Config) *mapping {
	c := cfg.Columns
	flags := []any{c.UserID, c.AnonymousID, c.Timestamp, c.Event, c.Properties, c.MessageID, c.Name}
	if len(cfg.Background) > 0 { // otherwise the digest stays that of earlier releases
		flags = append(flags, slices.Sorted(slices.Values(cfg.Background)))
	}
	return &mapping{
		stream: cfg.Stream, columns: c, converter: source.NewMessageConverter(c), placeholders: cfg.Placeholders,
		background: cfg.Background, digest: digest(flags...),
	}
}

// event returns a message's event, whose messageId ends with the suffix. [reasonOf] classifies any error but [errMarker].
func (p *mapping) event(d delivery, idSuffix string) (ingest.Message, error) {
	if isMarker(d.msg) || isSchedule(d.msg) {
		return ingest.Message{}, errMarker
	}
	m, err := p.message(d)
	if err != nil {
		return ingest.Message{}, err
	}
	m.IDSuffix = idSuffix
	payload, err := p.converter.Event(&m)
	if err != nil {
		return ingest.Message{}, err
	}
	if text := rules.IgnorePlaceholders(string(payload), p.placeholders); text != string(payload) {
		payload = []byte(text)
	}
	key, err := rules.KeyOf(payload, membership.JSON) // it also checks the size
	if large := rules.OversizedKey(rules.EventInput, payload); large != "" {
		key, err = large, nil // a node reports it, and keeps its withdrawals
	}
	if err != nil {
		return ingest.Message{}, err
	}
	payload = sdkevent.MarkBackground(payload, p.background)
	token, err := subject.Encode(string(key))
	return ingest.Message{Kind: subject.KindEvents, Key: token, Payload: payload}, err
}

// message returns a delivery as JSON, with the messageId that it gets if it has none.
func (p *mapping) message(d delivery) (source.Message, error) {
	m := source.Message{Subject: d.msg.Subject, Header: d.msg.Header, Body: d.msg.Data, Stored: d.Stored}
	m.ID = p.stream + "-" + strconv.FormatUint(d.Seq, 10) + "-" + strconv.FormatInt(d.Stored.UnixNano(), 10)
	encoding := logform.EncodingOf(m.Body)
	if encoding == membership.JSON {
		return m, nil
	}
	text, err := rules.JSONText(m.Body, encoding)
	m.Body = []byte(text)
	return m, err
}

// isMarker reports whether the server wrote a message for an expired one, or a client for a bucket's deleted key.
func isMarker(m *nats.Msg) bool {
	if len(m.Data) > 0 {
		return false
	}
	operation := m.Header.Get("KV-Operation")
	return m.Header.Get("Nats-Marker-Reason") != "" || operation == "DEL" || operation == "PURGE"
}

// isSchedule reports whether a message is a template, which the server publishes later without this header.
func isSchedule(m *nats.Msg) bool { return m.Header.Get("Nats-Schedule") != "" }

// origins returns log attributes that say where the fields of a message's event come from.
func (p *mapping) origins(d delivery) []any {
	m, _ := p.message(d) // event has accepted it
	from := p.converter.Origins(&m)
	if p.columns.Name != "" {
		from.Name = "(--event)"
	}
	return []any{
		"user_from", from.User,
		"name_from", cmp.Or(from.Name, "(no track call)"),
		"time_from", cmp.Or(from.Time, "(when it was stored)"),
		"id_from", cmp.Or(from.ID, "(its position)"),
	}
}

// reasonOf returns the fixed reason for an error of [mapping.event], whose own text may quote the message.
func reasonOf(err error) forwarding.Reason {
	if missing, ok := errors.AsType[*source.MissingError](err); ok {
		switch missing.Field {
		case "userId", "anonymousId":
			return forwarding.NoKey
		case "event":
			return forwarding.NoName
		default:
			return forwarding.NoColumn
		}
	}
	if rejection, ok := errors.AsType[*membership.Rejection](err); ok {
		switch rejection.Reason {
		case membership.ReasonTooLarge:
			return forwarding.TooLarge
		case membership.ReasonNoKey:
			return forwarding.NoKey
		}
	}
	if errors.Is(err, subject.ErrKeyTooLong) {
		return forwarding.NoKey
	}
	return forwarding.Unreadable
}
