// Package records describes a user's membership records as their owner knows them. With that, a gateway opens a
// page's stream without reading TRANSITIONS, where a returning customer's records lie in old files.
package records

import (
	"github.com/go-json-experiment/json"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// Subject is that of the query {"key": ...}, whose response is a [Response].
const Subject = subject.PublicPrefix + "records"

// Response has the last stored transition of each of a user's records, except for hidden audiences and shadows.
// Every transition that it does not reflect is stored later, at a higher sequence.
type Response struct {
	Records []Record `json:"records"`
	// Epoch is that of the visibility record by which audiences were left out.
	Epoch uint64 `json:"epoch"`
	// Identified reports that the key is a user ID.
	Identified bool `json:"identified,omitempty"`
	// InDoubt reports that only the stream can tell, as during a reconciliation. Records is then empty.
	InDoubt bool `json:"inDoubt,omitempty"`
}

// Record is the last transition of a membership record.
type Record struct {
	Audience membership.AudienceKey `json:"audience"`
	Sequence uint64                 `json:"sequence"` // in TRANSITIONS
	ID       string                 `json:"id"`
	Member   bool                   `json:"member"`
	At       int64                  `json:"at"` // Unix milliseconds
	Cause    membership.Cause       `json:"cause"`
	// Details is nil for an exit, and for an entry that must be read from the stream.
	Details *Details `json:"details,omitempty"`
}

// Details are what a page gets of an entry besides its position and cause. Instants are Unix milliseconds.
type Details struct {
	Stored    int64  `json:"stored"`
	ExpiresAt int64  `json:"expiresAt,omitempty"` // 0 if time alone cannot end the membership
	Live      bool   `json:"live"`
	Event     string `json:"event,omitempty"`
	MessageID string `json:"messageId,omitempty"`
}

// textMax bounds the event's name and ID together, because a user's snapshot has them once for each membership.
const textMax = 256

// Pack returns the [Details] of an entry as a snapshot stores them. It returns "" for a transition that no page can
// list as a membership, and beyond textMax.
func Pack(t *membership.Transition, stored int64) string {
	listable := t.Kind == membership.Entered && !t.Shadow && t.Scope == ""
	if !listable || len(t.EventName)+len(t.MessageID) > textMax {
		return ""
	}
	w := rules.NewSnapshotWriter(make([]byte, 0, 2*textMax))
	w.Int(max(stored-t.Position.At, 0))
	w.Bool(t.Live())
	w.Text(t.EventName)
	w.Text(t.MessageID)
	if t.ExpiresAt != membership.Never {
		w.Int(t.ExpiresAt - t.Position.At)
	}
	return string(w.Bytes())
}

// Unpack decodes the result of [Pack] for an entry at the given instant. It returns nil if that is empty or invalid.
func Unpack(packed string, at int64) *Details {
	if packed == "" {
		return nil
	}
	r := rules.NewSnapshotReader([]byte(packed))
	d := &Details{Stored: at + r.Int(), Live: r.Bool(), Event: r.Text(), MessageID: r.Text()}
	if r.More() {
		d.ExpiresAt = at + r.Int()
	}
	if r.Err() != nil {
		return nil
	}
	return d
}

// PackJSON is [Pack] for a stored entry. An upgrade calls it for every membership, so it decodes neither the reasons
// nor the carried data. It returns "" for invalid JSON.
func PackJSON(entry []byte, stored int64) string {
	var w struct {
		Scope     string           `json:"scope"`
		Position  string           `json:"position"`
		Cause     membership.Cause `json:"cause"`
		ExpiresAt string           `json:"expiresAt"`
		Imported  bool             `json:"imported"`
		Shadow    bool             `json:"shadow"`
		Event     struct {
			MessageID string `json:"messageId"`
			Name      string `json:"name"`
		} `json:"event"`
	}
	err := json.Unmarshal(entry, &w)
	t := membership.Transition{
		Kind: membership.Entered, Shadow: w.Shadow, Scope: w.Scope, Cause: w.Cause, Imported: w.Imported,
		EventName: w.Event.Name, MessageID: w.Event.MessageID, ExpiresAt: membership.Never,
	}
	if err == nil {
		t.Position, err = membership.ParsePosition(w.Position)
	}
	if err == nil && w.ExpiresAt != "" {
		t.ExpiresAt, err = membership.ParseTime(w.ExpiresAt)
	}
	if err != nil {
		return ""
	}
	return Pack(&t, stored)
}
