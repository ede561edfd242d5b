package forwarding

import (
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus/subject"
)

// Reason is why a forwarder's messages did not count.
type Reason string

// The reasons.
const (
	Unreadable Reason = "unreadable"
	TooLarge   Reason = "too_large"
	NoKey      Reason = "no_key"
	NoName     Reason = "no_name"
	NoColumn   Reason = "no_column"
	Removed    Reason = "removed"
	SharedID   Reason = "shared_id"
	// OtherMapping is a present fault rather than a past one. Its report has no messages, and is repeated while it lasts.
	OtherMapping Reason = "other_mapping"
	// ConsumerLost is the report of a forwarder whose consumer another installation has taken. It has no messages.
	ConsumerLost Reason = "consumer_lost"
)

// codePrefix keeps the reasons apart from those for which a node rejects a message.
const codePrefix = "forward_"

// Reasons returns all reasons.
func Reasons() []Reason {
	return []Reason{Unreadable, TooLarge, NoKey, NoName, NoColumn, Removed, SharedID, OtherMapping, ConsumerLost}
}

// HasMessages reports whether the reason concerns certain messages, rather than the forwarders themselves.
func (r Reason) HasMessages() bool { return r != OtherMapping && r != ConsumerLost }

// Code returns the reason as the stream REJECTED has it.
func (r Reason) Code() string { return codePrefix + string(r) }

// ParseCode is the inverse of [Reason.Code].
func ParseCode(code string) (Reason, bool) {
	reason, ok := strings.CutPrefix(code, codePrefix)
	return Reason(reason), ok && slices.Contains(Reasons(), Reason(reason))
}

// Subject returns the subject of the reason's stored reports.
func (r Reason) Subject() string { return strings.TrimSuffix(subject.RejectedAll, "*") + r.Code() }

// problem continues a sentence that begins with the messages.
func (r Reason) problem() string {
	switch r {
	case TooLarge:
		return "exceeded the size of an event"
	case NoKey:
		return "had no valid user id"
	case NoName:
		return "had no event name"
	case NoColumn:
		return "lacked a column that a flag names"
	case Removed:
		return "left the stream without being forwarded"
	case SharedID:
		return "had the messageId of an event with another name, which makes a duplicate"
	case OtherMapping:
		return "have different mapping flags, and take turns"
	case ConsumerLost:
		return "have lost it to another installation, which got the later messages"
	default:
		return "could not be read as an event"
	}
}

// Remedy says what to do about the reason.
func (r Reason) Remedy() string {
	const replay = "; to forward them again, see docs/reference/nats-api.md#forward-messages-again"
	unlessExpected := ". If you expect such messages, pass --no-report " + string(r)
	switch r {
	case TooLarge:
		return "send less: see docs/reference/limits.md" + unlessExpected
	case NoKey:
		return "correct the producer, or the forwarder's --key" + replay + unlessExpected
	case NoName:
		return "correct the producer, or the forwarder's --event-column" + replay + unlessExpected
	case NoColumn:
		return "correct the producer, or the forwarder's --time, --id or --properties" + replay + unlessExpected
	case Removed:
		return "keep a forwarder running, and let the stream's limits cover the longest outage" + unlessExpected
	case SharedID:
		return "pass `--id -` to the forwarder, so that each message has its own id. " +
			"Do not add --start-time: with new ids, the events that have counted would count twice" + unlessExpected
	case OtherMapping:
		return "give them the same flags, or each its own --consumer; during a rolling deploy, this needs no action"
	case ConsumerLost:
		return "unless you meant to move it, start this installation's forwarder with the --take-over and --start-time that its refusal names. " +
			"Give the other installation its own --consumer"
	default:
		return "publish JSON or MessagePack objects, or leave these out with --subject" + unlessExpected
	}
}
