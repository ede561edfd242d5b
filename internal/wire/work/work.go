// Package work defines the protocol between a group's workers and the nodes. docs/reference/nats-api.md describes it.
package work

import (
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
)

// Wait is how long a request for a transition waits before it gets an empty response.
const Wait = 4 * time.Second

// The headers.
const (
	HeaderWorker  = "Usher-Worker"   // of a request: the id to publish on [Leave]
	HeaderAck     = "Usher-Ack"      // of a transition: where to acknowledge it
	HeaderAckWait = "Usher-Ack-Wait" // of a transition: the milliseconds until it is taken back
)

// The error codes that only workers get.
const (
	CodeNoGroup    = "group_not_found"
	CodeAckExpired = "ack_expired"
)

// All of a group's subjects begin with prefix and its name, so that one deny rule protects it.
const prefix = subject.LookupPrefix + "work."

// Next returns the subject on which a group's workers request a transition.
func Next(group string) string { return prefix + group + ".next" }

// Leave returns the subject on which a worker ends its waiting requests.
func Leave(group string) string { return prefix + group + ".leave" }

// AckSubject returns the subject of one attempt's acknowledgements.
func AckSubject(group, node, attempt string) string {
	return prefix + group + ".ack." + node + "." + attempt
}

// GroupOf returns the group that one of these subjects names.
func GroupOf(subject string) string {
	group, _, _ := strings.Cut(strings.TrimPrefix(subject, prefix), ".")
	return group
}

var groupName = regexp.MustCompile(`^[A-Za-z0-9-]{1,64}$`)

// ValidGroup reports whether a group can have this name, which is then safe in a subject.
func ValidGroup(name string) bool { return groupName.MatchString(name) }

// The acknowledgements, which are JetStream's.
const (
	Ack        = "+ACK"
	Nak        = "-NAK"
	Term       = "+TERM"
	InProgress = "+WPI"
)

// ErrAck is the error for a malformed acknowledgement.
var ErrAck = errors.New(`not an acknowledgement: send +ACK, -NAK, -NAK {"delay": NANOSECONDS}, +TERM or +WPI`)

// ParseAck returns an acknowledgement's kind, and the delay that a [Nak] asks for. It drops the reason of a [Term],
// which may hold personal data.
func ParseAck(body []byte) (kind string, delay time.Duration, err error) {
	kind, rest, _ := strings.Cut(strings.TrimSpace(string(body)), " ")
	switch kind {
	case "": // as in JetStream
		return Ack, 0, nil
	case Term:
		return kind, 0, nil
	case Ack, InProgress, Nak:
		if rest == "" {
			return kind, 0, nil
		}
	}
	var options struct {
		Delay time.Duration `json:"delay"`
	}
	if kind != Nak || json.Unmarshal([]byte(rest), &options) != nil || options.Delay < 0 {
		return "", 0, ErrAck
	}
	return kind, options.Delay, nil
}
