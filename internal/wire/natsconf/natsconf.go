// Package natsconf detects NATS servers that run an older revision of the files in
// deploy/nats, so that a feature that needs the current ones is refused up front.
package natsconf

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// ErrOutdated means that the server lacks permissions that the current files grant.
var ErrOutdated = errors.New("the NATS server's configuration is older than this release's deploy/nats")

const (
	// probeSubject is permitted to every user of the current files and to none of
	// the older ones. It lies outside usher.>, which nodes always had.
	probeSubject = "usher-config.2"
	probeTimeout = 5 * time.Second
)

// Require returns an error that wraps [ErrOutdated] and lists the missing lines if the connected server runs
// older files. Feature names the reason for needing the current ones, such as `public attribute "cart"`. It
// works for every role, needs no running node and takes one round trip. An older server logs each check as a
// permission violation.
func Require(ctx context.Context, nc *nats.Conn, feature string) error {
	err := Check(ctx, nc)
	if errors.Is(err, ErrOutdated) {
		return fmt.Errorf("%s cannot be used: %w: %s", feature, err, Remedy())
	}
	return err
}

// Check is [Require] without the feature and the remedy.
func Check(ctx context.Context, nc *nats.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	before := nc.LastError()
	err := nc.Publish(probeSubject, nil)
	if err == nil {
		err = nc.FlushWithContext(ctx) // a refusal arrives before the flush's response
	}
	if err != nil {
		return fmt.Errorf("check the NATS configuration: %w", err)
	}
	if after := nc.LastError(); after != before && IsProbe(after) { //nolint:errorlint // whether it is another error
		return ErrOutdated
	}
	return nil
}

// IsProbe reports whether err is the server's refusal of a check, which a
// connection's error handler need not log.
func IsProbe(err error) bool {
	return errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), `"`+probeSubject+`"`)
}

// Remedy tells an operator how to update the servers, and lists the missing lines.
func Remedy() string {
	var text strings.Builder
	text.WriteString("replace nodes.conf and users.conf with this release's and restart the servers one at a time (docs/upgrade.md). " +
		"If you have edited them, add these lines; a subscribe line replaces the present one:")
	for _, g := range Added() {
		text.WriteString("\n  " + g.String())
	}
	return text.String()
}
