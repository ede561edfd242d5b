package outbound

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/rules/membership"
)

// ErrAnonymous is in the error of Format.Encode if nothing identifies a user to the vendor.
var ErrAnonymous = errors.New("an anonymous user")

// Format is a preset's part of the sender, for one destination.
type Format struct {
	// Subject is set for a worker group, which has no URL: its workers request their messages there.
	Subject string
	// Limits are the vendor's. Config.Batch may lower Items, and Config.Rate
	// replaces Rate.
	Limits preset.Limits
	// URL is the default for Config.URL. Path is used if that URL has none.
	URL, Path string
	// Header has the fixed headers, besides User-Agent and a JSON Content-Type.
	Header map[string]string
	// SecretHeaders names the headers that the Authorizer sets.
	SecretHeaders []string
	// Addresses names the vendor's address fields, as in "map.token". If it is nil,
	// they are recognized by their names.
	Addresses []string
	// Recipient says whether the receiver can do without an address.
	Recipient Recipient

	// Encode returns the body of one item. It may add to m.Header.
	Encode func(m *Message) ([]byte, error)
	// Prefix and Suffix enclose the comma-separated bodies of a batch.
	Prefix, Suffix string
	// Authorize checks the secrets and returns their Authorizer. It is called
	// again when a secret changes. An error must not quote a secret.
	Authorize func(*Access) (Authorizer, error)
	// Classify, if set, refines the result that the status alone gives. It may
	// set Err to the vendor's error code, but not to text that can echo the request.
	Classify func(response *Response, batch []preset.Item, result *preset.Result)
}

// Message is a transition to encode.
type Message struct {
	*usher.Transition
	// ID is the idempotency key.
	ID string
	// Mapped is the result of Config.Map, or nil.
	Mapped map[string]any
	// Header has the item's own headers. It is nil in presets that batch.
	Header map[string]string
	// Initial is set for an entry that is sent because of `from: members`.
	Initial bool
	// Until replaces the end of max_age on a channel with hours. It is never after nightfall.
	Until time.Time
	// Trial is set for the invented entry of a test.
	Trial *Trial
	// Parts may be set by Format.Encode; see [preset.Item].
	Parts []preset.Part
}

// Entered reports whether the transition is an entry.
func (m *Message) Entered() bool { return m.Type == usher.Entered }

// EventName returns the name of the transition as an analytics event.
func (m *Message) EventName() string {
	if m.Entered() {
		return "Audience Entered"
	}
	return "Audience Exited"
}

// Time returns the time of the transition in RFC 3339.
func (m *Message) Time() string { return membership.FormatTime(m.At.UnixMilli()) }

// Properties returns the properties of the transition as an analytics event.
func (m *Message) Properties() map[string]any {
	properties := map[string]any{"audience_key": string(m.Audience), "cause": string(m.Cause), "position": m.Position.String()}
	if m.Scope != "" {
		properties["entity_key"] = string(m.Key)
	}
	return properties
}

// JSON encodes a value without HTML escapes, which would count against size limits.
func JSON(value any) ([]byte, error) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSuffix(out.Bytes(), []byte("\n")), err
}

// Access has a destination's secrets.
type Access struct {
	// Secrets and Credentials are those of the Config, with references replaced.
	Secrets     []string
	Credentials string
	// Client is for other requests with the credentials, such as for an access
	// token. It reaches only the hosts that they are bound to.
	Client *http.Client
}

// Authorizer adds the secret headers to a request. An error that wraps
// [ErrSecret] blocks the destination; any other is retried.
type Authorizer func(ctx context.Context, r *Request) error

// Request is a request that is about to be sent.
type Request struct {
	*http.Request
	// ID is that of the first item.
	ID      string
	Payload []byte
}

// HeaderAuthorizer returns a Format.Authorize that sets the Authorization header
// from the credentials.
func HeaderAuthorizer(value func(credentials string) string) func(*Access) (Authorizer, error) {
	return func(access *Access) (Authorizer, error) {
		if access.Credentials == "" || !validHeaderValue(access.Credentials) {
			return nil, preset.Invalid("credentials", "the key is empty or contains a control character")
		}
		header := value(access.Credentials)
		return func(_ context.Context, r *Request) error {
			r.Header.Set("Authorization", header)
			return nil
		}, nil
	}
}

// Response is a receiver's response, with at most 64 KB of its body.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// BlockWrongEndpoint blocks the destination on a status that, from a vendor's
// fixed endpoint, means that the URL is wrong rather than the item.
func BlockWrongEndpoint(response *Response, _ []preset.Item, result *preset.Result) {
	switch response.Status {
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusGone:
		result.Outcome = preset.Blocked
	}
}
