package natsconf

import (
	"errors"

	"github.com/nats-io/nats.go"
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
