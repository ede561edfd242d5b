package natslink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Check returns an error if a connection does not reach what the process needs. It changes nothing.
type Check func(context.Context, *nats.Conn) error

func (check Check) run(ctx context.Context, nc *nats.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, PingInterval)
	defer cancel()
	return check(ctx, nc)
}

// accountInfo is a request that only the cluster's leader serves. A server that knows of none returns an error.
const accountInfo = "$JS.API.INFO"

// ReachLeader is the check for every role but producers, who may not send its request. A leader that is cut off
// keeps passing it for 10 to 20 s, until it steps down.
func ReachLeader(ctx context.Context, nc *nats.Conn) error {
	var response struct{ Error *jetstream.APIError }
	m, err := nc.RequestWithContext(ctx, accountInfo, nil)
	if err == nil {
		err = json.Unmarshal(m.Data, &response)
	}
	if response.Error != nil {
		err = response.Error
	}
	if err != nil {
		return fmt.Errorf("reach the cluster's leader: %w", err)
	}
	return nil
}

// leaderDenied reports whether the connection's user lacks the permission for [ReachLeader].
func leaderDenied(nc *nats.Conn) bool {
	return Denial(nc, `"`+accountInfo+`"`) != nil
}

// Denial returns a connection's last error if that denies a subject which contains part, and otherwise nil. A denied
// request itself only times out.
func Denial(nc *nats.Conn, part string) error {
	last := nc.LastError()
	if errors.Is(last, nats.ErrPermissionViolation) && strings.Contains(last.Error(), part) {
		return last
	}
	return nil
}

// Probe publishes a message to learn in one round trip whether its subject is permitted. If it is not, the error
// wraps [nats.ErrPermissionViolation]. Any other error leaves that unknown. The context needs a deadline.
func Probe(ctx context.Context, nc *nats.Conn, m *nats.Msg) error {
	before := nc.LastError()
	if err := nc.PublishMsg(m); err != nil {
		return err
	}
	err := nc.FlushWithContext(ctx) // a denial arrives before the flush's response
	denial := Denial(nc, m.Subject)
	if denial != nil && denial != before { //nolint:errorlint // compares identity
		return denial
	}
	return err
}

// ReachLog returns the check for producers. Its message expects a stream that does not exist, so the leader of
// the subject's log responds, and stores nothing.
func ReachLog(subject string) Check {
	return func(ctx context.Context, nc *nats.Conn) error {
		_, err := nc.RequestMsgWithContext(ctx, &nats.Msg{Subject: subject, Header: nats.Header{nats.ExpectedStreamHdr: {"USHER_PROBE"}}})
		return err
	}
}
