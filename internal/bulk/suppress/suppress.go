// Package suppress records a vendor's bounces and opt-outs, which name only an address, and reads an address's record.
// Channels then honor them for every id that has the address. No error or audit entry has an address.
package suppress

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/address"
)

const (
	// AddressesMax bounds the distinct addresses of a request.
	AddressesMax = 100_000
	// applyTimeout bounds a change, which outlives its request once it has begun.
	applyTimeout = 5 * time.Minute
	queryTimeout = time.Minute
)

// Request blocks addresses or opts them out, or undoes that.
type Request struct {
	Addresses []string `json:"addresses,omitempty" doc:"E-mail addresses or phone numbers."`
	Text      string   `json:"text,omitempty" doc:"More of them: one on each line, or CSV with a header row if column is given. At most 100,000 in all."`
	Column    string   `json:"column,omitempty" doc:"The CSV column with the addresses."`
	Consent   string   `json:"consent,omitempty" doc:"Opt out of this declared consent. Default: block on every channel."`
	Clear     bool     `json:"clear,omitempty" doc:"Lift the block, or with consent that opt-out. It needs the scope admin."`
	DryRun    bool     `json:"dryRun,omitempty" doc:"Only check and count the addresses."`

	At         string `json:"at,omitempty" doc:"When they opted out, in RFC 3339 or Unix time. A later renewal stays. Default: now."`
	TimeColumn string `json:"timeColumn,omitempty" doc:"The CSV column with each row's own time."`
}

func (r *Request) optsOut() bool  { return r.Consent != "" && !r.Clear }
func (r *Request) hasTimes() bool { return r.At != "" || r.TimeColumn != "" }

// Result describes a request.
type Result struct {
	Addresses int      `json:"addresses" doc:"Distinct addresses."`
	Warnings  []string `json:"warnings,omitempty"`

	// Bad counts the rows that were left out, and BadRows has the first of them. Over HTTP they are an error.
	Bad     int      `json:"-"`
	BadRows []BadRow `json:"-"`
}

// BadRow is a row of a request's text, or one of its addresses, that was left out.
type BadRow struct {
	Place   string `json:"place"` // such as "row 3" or "address 2"
	Problem string `json:"problem"`
}

// Apply carries out a request for its good addresses; the caller must report [Result.Bad]. Once it has returned, no
// attempt to send misses the change.
// After an error that is no refusal, a part may be stored: repeat the request.
func Apply(ctx context.Context, svc *control.Service, actor control.Actor, r *Request) (*Result, error) {
	if r.Clear && control.Restricted(ctx) {
		return nil, control.Refusef(control.CodeForbidden, "only an administrator can lift a block or an opt-out")
	}
	warnings, err := r.checkConsent(ctx, svc)
	if err != nil {
		return nil, err
	}
	region, err := Region(ctx, svc)
	if err != nil {
		return nil, err
	}
	c, err := r.read(ctx, region, svc.Conn().Now())
	if err != nil {
		return nil, control.Refusef(control.CodeInvalid, "%v; nothing was changed", err)
	}
	result := &c.Result
	result.Warnings = append(result.Warnings, warnings...)
	if r.DryRun {
		return result, nil
	}
	addresses := slices.Sorted(maps.Keys(c.times))
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), applyTimeout)
	defer cancel()
	return result, svc.Audited(ctx, actor, r.auditEntry(len(addresses)), func() error {
		if err := Change(ctx, svc.Conn().NATS(), addresses, r.change(), c.times); err != nil {
			return fmt.Errorf("the change may be stored only in part, so repeat it: %w", err)
		}
		return nil
	})
}

func (r *Request) change() *address.Change {
	switch {
	case r.Consent == "":
		return &address.Change{Block: !r.Clear, Unblock: r.Clear}
	case r.Clear:
		return &address.Change{ClearOptOuts: []string{r.Consent}}
	}
	return &address.Change{OptOuts: map[string]int64{r.Consent: 0}} // the node dates it
}

func (r *Request) auditEntry(n int) *control.Entry {
	entry := &control.Entry{Action: "addresses.suppress", Detail: fmt.Sprintf("addresses: %d, on every channel", n)}
	if r.Clear {
		entry.Action = "addresses.clear"
	}
	if r.Consent != "" {
		entry.Detail = fmt.Sprintf("addresses: %d, for the consent %s", n, r.Consent)
	}
	return entry
}

// Change edits the records of any number of canonical addresses. times dates their opt-outs, and may be nil.
func Change(ctx context.Context, nc *nats.Conn, addresses []string, change *address.Change, times map[string]int64) error {
	for batch := range slices.Chunk(addresses, address.BatchMax) {
		request := address.ChangeRequest{Addresses: batch, Change: *change, OptOutTimes: map[string]int64{}}
		for _, canonical := range batch {
			if at, has := times[canonical]; has && at != campaign.Undated {
				request.OptOutTimes[canonical] = at
			}
		}
		if _, err := node.Ask[struct{}](ctx, nc, address.SubjectChange, request, queryTimeout); err != nil {
			return err
		}
	}
	return nil
}
