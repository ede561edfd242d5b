package rejections

import (
	"strings"

	"github.com/usher-audiences/usher/internal/tracker/snowplow"
	"github.com/usher-audiences/usher/internal/wire/forwarding"
	"github.com/usher-audiences/usher/rules/membership"
)

// Partial reports whether the rest of the message still counted.
func (r *Rejection) Partial() bool {
	switch r.Reason {
	case membership.ReasonSignIn, membership.ReasonEntityID, membership.ReasonOwnedLimit, membership.ReasonTraitIgnored:
		return true
	default:
		return false
	}
}

// Remedy says what to do about the rejection.
func (r *Rejection) Remedy() string {
	if reason, ok := forwarding.ParseCode(r.Reason); ok {
		return reason.Remedy()
	}
	switch r.Reason {
	case membership.ReasonNoKey:
		return `put the key in the body too, as "userId" or "anonymousId", and publish again`
	case membership.ReasonMisrouted:
		return `use the same key in the subject and in the body ("userId", else "anonymousId"), and publish again`
	case membership.ReasonBadSubject:
		return "percent-encode the key in the subject, and publish again"
	case membership.ReasonUnknownType:
		if strings.HasPrefix(r.Detail, `type "`+snowplow.RejectedPrefix) {
			return `correct the tracker's event: see docs/reference/gateway.md#snowplow; the stream REJECTED has the whole reason`
		}
		return `give the body an "event" name or a valid "type", and publish again`
	case membership.ReasonTooLarge, membership.ReasonTooDeep:
		return "send less: see docs/reference/limits.md"
	case membership.ReasonPlaceholder:
		return "send the user's real id: see docs/identity.md"
	case membership.ReasonSignIn:
		return "see docs/identity.md for the calls that merge identities"
	case membership.ReasonEntityID, membership.ReasonOwnedLimit, membership.ReasonReservedKey:
		return "see docs/identity.md#entities for the ids of entities, and who may send them"
	case membership.ReasonTraitIgnored:
		return "see docs/consent.md for who may set a trait"
	case membership.ReasonImportOverlap:
		return "see docs/reference/sources.md for live events after an import"
	case membership.ReasonPanic:
		return "report this bug with the message, which the stream REJECTED holds"
	default:
		return "correct the message, and publish again; the stream REJECTED holds it"
	}
}
