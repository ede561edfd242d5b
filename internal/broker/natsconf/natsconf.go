// Package natsconf detects NATS servers that run an older revision of the files in
// deploy/nats, so that a feature that needs the current ones is refused up front.
package natsconf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/deploy"
	"github.com/usher-audiences/usher/internal/broker/natslink"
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
	err := natslink.Probe(ctx, nc, &nats.Msg{Subject: probeSubject})
	if IsProbe(err) {
		return ErrOutdated
	}
	if err != nil {
		return fmt.Errorf("check the NATS configuration: %w", err)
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
	text.WriteString("replace nodes.conf and users.conf with this release's and restart the servers one at a time (docs/releases/0.2.0.md#update-the-nats-configuration). " +
		"If you have edited them, add these lines; a subscribe line replaces the present one:")
	for _, g := range Added() {
		text.WriteString("\n  " + g.String())
	}
	return text.String()
}

// revisionMark is the comment on the lines that the first release lacks.
const revisionMark = "revision 2"

// Grant is a line of a configuration file that names a subject, user or account.
type Grant struct {
	File    string
	Account string // empty in a file that holds a single account
	List    string // such as publish, imports or exports
	Line    string // without indentation and comment
	added   bool
}

// String returns the line behind its location.
func (g Grant) String() string {
	return strings.Join(strings.Fields(g.File+" "+g.Account+" "+g.List), " ") + ": " + g.Line
}

// Added returns the lines of deploy/nats that the first release lacks.
func Added() []Grant {
	all := slices.Concat(Grants("nodes.conf", deploy.Nodes), Grants("users.conf", deploy.Users))
	return slices.DeleteFunc(all, func(g Grant) bool { return !g.added })
}

// Grants returns the grants in a file that is laid out like those in deploy/nats.
func Grants(file, text string) []Grant {
	var grants []Grant
	var account, list string
	for raw := range strings.Lines(text) {
		line, comment, _ := strings.Cut(raw, "#")
		line = strings.Join(strings.Fields(line), " ")
		name, opensList := strings.CutSuffix(line, ": [")
		switch {
		case opensList:
			list = name
		case line == "]":
			list = ""
		case strings.HasSuffix(line, " {") && raw[0] != ' ':
			account = strings.TrimSuffix(line, " {")
		case strings.ContainsAny(line, `":`):
			grants = append(grants, Grant{file, account, cmp.Or(list, "permissions"), line, strings.TrimSpace(comment) == revisionMark})
		}
	}
	return grants
}
