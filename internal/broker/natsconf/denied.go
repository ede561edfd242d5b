package natsconf

import (
	"errors"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natslink"
)

// ReadRemedy returns the remedy for a request that has failed with err. It blames the credentials only if the
// server has reported a violation. A denied request merely times out, so pass its connection's last error too.
func ReadRemedy(errs ...error) string {
	for _, err := range errs {
		if errors.Is(err, nats.ErrPermissionViolation) && !IsProbe(err) {
			return "use operator credentials, with the permissions of deploy/nats/users.conf"
		}
	}
	return "see the other findings, and check again: NATS may be electing a leader, or a server or node may be unreachable"
}

// HasOnlyNodeInbox reports whether the connection's user may receive responses below [subject.InboxPrefix], but not
// below _INBOX. Of the users in deploy/nats, that is only the nodes'. For the others, it takes one round trip.
func HasOnlyNodeInbox(nc *nats.Conn) bool {
	return nc.AuthRequired() && deniesSubscription(nc, nats.NewInbox()) && !deniesSubscription(nc, subject.InboxPrefix+".probe")
}

// deniesSubscription reports whether the server refuses a subscription, which it then logs as a violation.
func deniesSubscription(nc *nats.Conn, subj string) bool {
	sub, err := nc.SubscribeSync(subj)
	if err != nil {
		return false
	}
	defer func() { _ = sub.Unsubscribe() }() // it fails only if the connection is closed

	if nc.FlushTimeout(probeTimeout) != nil { // a refusal arrives before the flush's response
		return false
	}
	return natslink.Denial(nc, subj) != nil
}
