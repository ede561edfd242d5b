package preset

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/usher-audiences/usher"

	"github.com/usher-audiences/usher/internal/control/secret"
)

// ErrPrivate is in the Result.Err of a request that was not sent because its
// address is not on the public Internet.
var ErrPrivate = errors.New("the destination has a private address")

// ErrNoAddress is in the error of Sender.Encode for an entry that lacks its mapped
// address. Such an entry is skipped.
var ErrNoAddress = errors.New("the entry has no address")

// NoAddress is the only item of Config.Address if no field is an address.
const NoAddress = "none"

// Workers is the Config.To of a worker group.
const Workers = "workers"

// Mode selects the transitions that a destination sends.
type Mode string

// The modes.
const (
	// Mirror sends every entry and exit.
	Mirror Mode = "mirror"
	// Trigger sends entries that are still current.
	Trigger Mode = "trigger"
)

// Config is a destination, from a stored document or the webhooks file. Secrets
// are still references, such as ${CRM_SECRET}.
type Config struct {
	Name        string
	Description string

	// Audience is the source of the transitions. Empty means all audiences of users.
	Audience usher.AudienceKey
	// Mode is Mirror or Trigger. The parser defaults it to Mirror.
	Mode Mode
	// Require names an audience of users. A trigger skips an entry whose recipient is not a member.
	Require usher.AudienceKey
	// FromMembers (from: members) starts with the current members.
	FromMembers bool
	// KnownOnly (users: known) skips transitions without a user ID.
	KnownOnly bool
	// RemoveErased (on_erasure: remove) sends an exit for an erased user.
	RemoveErased bool
	// MaxAge is the age after which a trigger is skipped. 0 means no limit.
	MaxAge time.Duration
	// Attempts is the number of failed attempts before a transition becomes a
	// dead letter. 0 means the engine's default.
	Attempts int
	// Concurrency is the most requests in flight. 0 means the engine's default.
	Concurrency int
	// AckWait is how long a group's worker may hold a transition in silence. 0 means the default.
	AckWait time.Duration

	// Rate is the most requests per second. 0 means the preset's default. The
	// engine reads it from Sender.Limits.
	Rate float64
	// Batch is the most transitions in a request. 0 means the preset's default.
	// The engine reads it from Sender.Limits.
	Batch int

	// To names the preset. The parser defaults it to "http".
	To string
	// URL is the endpoint. Some presets have a default.
	URL string
	// Body selects one of the preset's body formats. Empty means its default.
	Body string
	// Form sends the Map as a form instead of JSON. The service sets it from the headers and the installation's level.
	Form bool
	// Secrets sign the requests: one, or two during a rotation.
	Secrets []string
	// Store resolves ${secret:NAME}. A node sets it when it opens a sender; nil has no secrets.
	Store *secret.Store
	// Credentials is the vendor's API key or service account.
	Credentials string
	// Headers are added to each request. A value is text or a Formula.
	Headers map[string]any
	// Params fill the {name} placeholders in URL. A value is text or a Formula.
	Params map[string]any
	// Map shapes the payload. It holds JSON values and Formulas, at any depth.
	Map map[string]any
	// Address names the fields that hold the recipient's address, as in
	// "map.to.email". Empty means the preset's.
	Address []string

	// Channel names the channel that supplies the connection and the Policy.
	Channel string
	// Policy is set in a channel, and in a destination that was joined with one.
	Policy *Policy
}

// AddressAttribute gives formulas the address on a channel. No defined attribute has capitals.
const AddressAttribute = "ADDRESS"

// WithAddress returns a copy of a recipient's attributes with the AddressAttribute.
func WithAddress(attributes usher.Values, address any) usher.Values {
	all := usher.Values{}
	maps.Copy(all, attributes)
	all[AddressAttribute] = address
	return all
}

// Formula is a CEL expression that sees the transition.
type Formula string

// FieldError is a mistake in one field of a Config.
type FieldError struct {
	// Path names the field, such as {"headers", "X-Team"}. List items have their
	// index.
	Path []string
	Err  error
}

// Invalid returns a FieldError for a top-level field.
func Invalid(field, format string, args ...any) error {
	return &FieldError{Path: []string{field}, Err: fmt.Errorf(format, args...)}
}

func (e *FieldError) Error() string { return strings.Join(e.Path, ".") + ": " + e.Err.Error() }

func (e *FieldError) Unwrap() error { return e.Err }
