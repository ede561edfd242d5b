package membership

import "fmt"

// Encoding is how a message's body is written.
type Encoding uint8

// The encodings of a body.
const (
	JSON Encoding = iota
	MessagePack
)

// Why a message is set aside. These words are the Usher-Reason header.
const (
	ReasonNotJSON      = "not_json"
	ReasonNoKey        = "no_key"
	ReasonMisrouted    = "misrouted"
	ReasonTooLarge     = "too_large"
	ReasonTooDeep      = "too_deep"
	ReasonBadTimestamp = "bad_timestamp"
	ReasonBadNumber    = "bad_number"
	ReasonUnknownType  = "unknown_type"
	ReasonPanic        = "panic"
	ReasonBadSubject   = "bad_subject" // published below events. or traits. on the subject of no key
	// ReasonSignIn is that of a call which signs nobody in though it names somebody. What
	// else it says counts.
	ReasonSignIn = "sign_in_refused"
	// ReasonPlaceholder is that of a message whose key is one of the [Placeholders].
	ReasonPlaceholder = "placeholder_id"
	// ReasonImportOverlap is that of an event or a merge of which the user's state cannot tell
	// whether it repeats imported events. The event does not count; the merge is made.
	ReasonImportOverlap = "import_overlap"
)

// Rejection is the error of a message that cannot be used. It is stored in
// the rejected stream with its reason; nothing is dropped silently.
type Rejection struct {
	Reason string // one of the Reason constants
	Detail string // what was wrong and where, for a person
}

// Error returns the reason and the detail.
func (r *Rejection) Error() string { return fmt.Sprintf("%s: %s", r.Reason, r.Detail) }
