// Package export streams the members of an audience, with chosen traits, as CSV or JSON Lines.
//
// Traits come from one sequential pass over the stored snapshots, which activates no user.
// Members whose snapshot is out of date, or was replaced before the pass reached it, are
// then read from their partitions' owners.
package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/rules/membership"
)

// ErrRequest is wrapped by the errors of [Request.Check].
var ErrRequest = errors.New("invalid export")

// TraitsMax bounds the traits of an export.
const TraitsMax = 100

// queryTimeout bounds a query with its retries, and so the wait for a failover.
const queryTimeout = 30 * time.Second

// definitionsTimeout bounds reading which audiences a change affects.
const definitionsTimeout = 2 * time.Second

// Request selects the audience, traits and format of an export.
type Request struct {
	Audience membership.AudienceKey
	Traits   []string // names, or dotted paths into objects
	Format   Format
}

// Check validates a request.
func (r *Request) Check() error {
	switch {
	case r.Audience == "":
		return fmt.Errorf("%w: the audience is empty", ErrRequest)
	case r.Format != CSV && r.Format != JSONL:
		return fmt.Errorf("%w: format %q: expected %s or %s", ErrRequest, r.Format, CSV, JSONL)
	case len(r.Traits) > TraitsMax:
		return fmt.Errorf("%w: %d traits, at most %d", ErrRequest, len(r.Traits), TraitsMax)
	}
	for i, name := range r.Traits {
		if name == "" || slices.Contains(r.Traits[:i], name) {
			return fmt.Errorf("%w: trait %q is empty or named twice", ErrRequest, name)
		}
		if strings.TrimSpace(name) != name {
			return fmt.Errorf("%w: trait %q begins or ends with a space: separate names by commas only", ErrRequest, name)
		}
	}
	return nil
}

// Summary describes a finished export.
type Summary struct {
	Rows  int
	Empty []string // the traits that no exported member has
}

// Export is an export that has been checked and has not written anything yet.
type Export struct {
	conn    *bus.Conn
	request Request
	first   *node.MembersPage
}

// Prepare checks a request and that its audience exists, and waits for a change of the audience
// that is being applied. [node.ErrorCode] applies to its errors.
func Prepare(ctx context.Context, conn *bus.Conn, r Request) (*Export, error) {
	if err := r.Check(); err != nil {
		return nil, err
	}
	e := &Export{conn: conn, request: r}
	err := e.awaitChange(ctx)
	if err != nil {
		return nil, err
	}
	if e.first, err = e.page(ctx, ""); err != nil {
		return nil, err
	}
	return e, nil
}

// awaitChange keeps an export from holding only a part of the users whom a change moves.
func (e *Export) awaitChange(ctx context.Context) error {
	status, err := node.Status(ctx, e.conn.NATS())
	if err != nil {
		return err
	}
	var newest uint64
	for i := range status.Partitions {
		newest = max(newest, status.Partitions[i].Revision)
	}
	if status.Applied() == newest {
		return nil
	}
	// A subscriber cannot read the definitions, and so waits for every change.
	reading, cancel := context.WithTimeout(ctx, definitionsTimeout)
	defer cancel()
	pending, err := control.PendingAfter(reading, e.conn, status.Applied())
	moves := pending.Affected[e.request.Audience] || pending.Reloaded[e.request.Audience]
	if err == nil && !moves {
		return nil
	}
	waiting, cancel := context.WithTimeoutCause(ctx, queryTimeout,
		fmt.Errorf("revision %d is still being applied, so the export could be incomplete: try again later", newest))
	defer cancel()
	_, err = node.AwaitApplied(waiting, e.conn.NATS(), newest)
	return err
}

// Write writes one row for each user who is a member throughout the export, with values
// that are no older than its start. Users who enter or exit meanwhile have one row or none.
// After an error the output ends with a line that is not a row.
func (e *Export) Write(ctx context.Context, to io.Writer) (Summary, error) {
	w := newWriter(to, &e.request)
	err := e.writeRows(ctx, w)
	if err != nil {
		w.markIncomplete(err)
	}
	return w.summary(), cmp.Or(err, w.out.Flush())
}

func (e *Export) writeRows(ctx context.Context, w *writer) error {
	written, err := e.writeSnapshots(ctx, w)
	if err != nil {
		return err
	}
	for page := e.first; ; {
		rest := slices.DeleteFunc(page.Members, func(m node.Member) bool { return written.contains(m.Key) })
		if err := e.writeMembers(ctx, w, rest); err != nil || page.Next == "" {
			return err
		}
		if page, err = e.page(ctx, page.Next); err != nil {
			return err
		}
	}
}

func (e *Export) page(ctx context.Context, after membership.UserKey) (*node.MembersPage, error) {
	request := map[string]any{"audience": e.request.Audience, "after": after}
	return node.Ask[node.MembersPage](ctx, e.conn.NATS(), subject.RequestMembers, request, queryTimeout)
}
