package destination

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// Consent and addresses belong to a user and can change during a long wait, so a trigger reads them before
// each attempt. The recipient of a user's entry is that user, and that of an entity's entry is its owner.

// SubjectRecipient is where a trigger asks for the recipient of an entry.
const SubjectRecipient = subject.LookupPrefix + "recipient"

// RecipientRequest is a request on [SubjectRecipient].
type RecipientRequest struct {
	Key usher.UserKey `json:"key"`
	// Entity says that Key was an entity's at its entry.
	Entity bool `json:"entity,omitempty"`
	// Ownerless says that the entry can be sent if that entity has no owner.
	Ownerless bool `json:"ownerless,omitempty"`
	// Require names an audience of users whose membership is checked.
	Require usher.AudienceKey `json:"require,omitempty"`
	// Attributes asks for the recipient's attributes.
	Attributes bool `json:"attributes,omitempty"`
	// Revision is as in a [CaughtUpRequest].
	Revision uint64 `json:"revision,omitempty"`
	// Channel, its Policy, the Message's ID and the time at which it Entered are passed only within a node, because
	// subscribers may use the subject.
	Channel string         `json:"-"`
	Message string         `json:"-"`
	Entered time.Time      `json:"-"`
	Policy  *preset.Policy `json:"-"`
	// The destination's Generation and its Audience name the slots of an announcement.
	Generation string            `json:"-"`
	Audience   usher.AudienceKey `json:"-"`
}

// Recipient is the response on [SubjectRecipient]. If Behind or Skip is set, the recipient is not described.
type Recipient struct {
	// Behind means that the recipient's state may be about to change.
	Behind bool `json:"behind,omitempty"`
	Skip   Skip `json:"skip,omitempty"`
	// OptedOut is set with any Skip if the recipient or their address has opted out of the channel's consent.
	// The entry is then not tried again.
	OptedOut bool `json:"-"`
	// Incomplete is set with [SkipNotRequiredMember] if the recipient also lacks the channel's address or grant.
	Incomplete bool `json:"-"`
	// UserID is empty for an anonymous recipient. AnonymousID is that of an entity's owner.
	UserID      string `json:"userId,omitempty"`
	AnonymousID string `json:"anonymousId,omitempty"`
	// Attributes are computed without the traits that a public key set.
	Attributes usher.Values `json:"attributes,omitempty"`
	// Zone is the value of the trait that the channel's hours read. It is also set with [SkipLimitReached].
	Zone string `json:"-"`
	// Slot is set on a channel with a limit, and for an announcement.
	Slot *Slot `json:"-"`
	// HasAnnouncement says that an earlier attempt has left the message with its announcement's slot of an address.
	HasAnnouncement bool `json:"-"`
	// Unregister is set on a channel. It records that the vendor no longer knows one of the recipient's tokens.
	Unregister func(ctx context.Context, token string) error `json:"-"`
}

func askRecipient(ctx context.Context, nc *nats.Conn, r RecipientRequest) (*Recipient, error) {
	to := new(Recipient)
	err := askNode(ctx, nc, SubjectRecipient, r, to)
	if errors.Is(err, statusError(http.StatusNotFound)) {
		err = fmt.Errorf("require: there is no audience %s of users", r.Require)
	}
	if err != nil {
		return nil, fmt.Errorf("read the recipient's profile: %w", err)
	}
	return to, nil
}

// readsUser reports whether a sender's formulas read the recipient's attributes.
func readsUser(sender any) bool {
	encoder, ok := sender.(preset.UserEncoder)
	return ok && encoder.ReadsAttributes()
}

// recipientRequest returns the request for an entry's recipient, and whether the destination needs it.
func recipientRequest(cfg *preset.Config, attributes bool, entry *summary) (RecipientRequest, bool) {
	r := RecipientRequest{Key: entry.Key, Entity: entry.Scope != "", Require: cfg.Require, Attributes: attributes, Channel: cfg.Channel, Policy: cfg.Policy}
	r.Ownerless = entry.UserID+entry.AnonymousID == "" && r.Require == "" && !attributes // the creating event may have arrived since
	return r, cfg.Mode == preset.Trigger && (r.Entity || r.Require != "" || attributes || r.Policy != nil)
}

// messageRequest is [recipientRequest] for a delivery's message, which goes to the recipient of entry.
func (f *filter) messageRequest(d *delivery, entry *record) (RecipientRequest, bool) {
	r, needed := recipientRequest(f.cfg, f.attributes, &entry.summary)
	if !needed {
		return r, false
	}
	r.Message, r.Entered = f.messageID(d), d.At
	if f.outcomes != nil {
		r.Generation, r.Audience = generationOf(f.outcomes.name), entry.Audience
	}
	return r, true
}

// addressed decides on an entry that is still current, by the state of its recipient in some revision or a later one.
func (f *filter) addressed(ctx context.Context, d *delivery, entry *record, revision uint64) (verdict, error) {
	v, userID := verdict{send: entry}, entry.UserID
	var zone string
	if request, needed := f.messageRequest(d, entry); needed {
		request.Revision = revision
		to, err := f.recipient(ctx, request)
		switch {
		case err != nil:
			return verdict{}, err
		case to.Behind:
			return verdict{}, errBehind
		case to.Skip == SkipLimitReached:
			return f.withinHours(d, verdict{skip: to.Skip}, to.Zone), nil
		case to.Skip != "":
			return verdict{skip: to.Skip, optedOut: to.OptedOut, incomplete: to.Incomplete}, nil
		}
		v.to = to
		userID = to.UserID
		zone = to.Zone
	}
	if f.cfg.KnownOnly && entry.Scope != "" && userID == "" {
		return verdict{skip: SkipAnonymous}, nil
	}
	return f.withinHours(d, v, zone), nil
}

// address gives an entity's entry the IDs of its current owner, who may have signed in or changed since.
func (to *Recipient) address(t *usher.Transition) error {
	if t.Scope == "" {
		return nil
	}
	if to.UserID == t.UserID && to.AnonymousID == t.AnonymousID {
		return nil
	}
	var fields map[string]json.RawMessage
	wire, err := t.MarshalJSON()
	if err == nil {
		err = json.Unmarshal(wire, &fields)
	}
	if err != nil {
		return err
	}
	for name, id := range map[string]string{"userId": to.UserID, "anonymousId": to.AnonymousID} {
		delete(fields, name)
		if id != "" {
			fields[name], _ = json.Marshal(id) // text always encodes
		}
	}
	wire, _ = json.Marshal(fields) // they were decoded
	return t.UnmarshalJSON(wire)
}
