package membership

import "fmt"

// Encoding is the format of a message's body.
type Encoding uint8

// The encodings of a body.
const (
	JSON Encoding = iota
	MessagePack
	// LegacyMessagePack is MessagePack that was stored before evaluation 20: a 32-bit float has its binary
	// value, and numeric keys and undefined are invalid.
	LegacyMessagePack
)

// The reasons for rejecting a message, as the Usher-Reason header has them.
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
	ReasonBadSubject   = "bad_subject" // published below events. or traits. on a subject that is not a valid key
	// ReasonSignIn marks a call whose identity merge was refused. The rest of the call still applies.
	ReasonSignIn = "sign_in_refused"
	// ReasonPlaceholder marks a message whose key is one of the [Placeholders].
	ReasonPlaceholder = "placeholder_id"
	// ReasonImportOverlap marks an event or a merge that may repeat imported events, when the user's state
	// cannot tell. The event does not count; the merge is made.
	ReasonImportOverlap = "import_overlap"
	// ReasonEntityID marks an event that was not copied to an entity, because its id is invalid. The event still
	// counts for its user.
	ReasonEntityID = "bad_entity_id"
	// ReasonReservedKey marks a message that was sent with a public write key under an entity's key.
	ReasonReservedKey = "reserved_key"
	// ReasonOwnedLimit marks an event that evaluation 17 did not copy to an owned entity, because its user had too many.
	ReasonOwnedLimit = "owned_limit"
	// ReasonTraitIgnored marks a message with a trait value that its source may not set. The rest still applies.
	ReasonTraitIgnored = "trait_ignored"
)

// Rejection is the error of a message that cannot be used. It is stored in
// the rejected stream with its reason; nothing is dropped silently.
type Rejection struct {
	Reason string // one of the Reason constants
	Detail string // the problem and its location
}

// Error returns the reason and the detail.
func (r *Rejection) Error() string { return fmt.Sprintf("%s: %s", r.Reason, r.Detail) }
