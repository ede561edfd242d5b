// Package suppress records a vendor's bounces and opt-outs, which name only an address, and reads an address's record.
// Channels then honor them for every id that has the address. No error or audit entry has an address.
package suppress

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/bulk/erasure"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules/audience"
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
}

// Result describes a request.
type Result struct {
	Addresses int      `json:"addresses" doc:"Distinct addresses."`
	Warnings  []string `json:"warnings,omitempty"`
}

// Apply carries out a request, or refuses all of it. Once it has returned, no attempt to send misses the change.
// After an error that is no refusal, a part may be stored: repeat the request.
func Apply(ctx context.Context, svc *control.Service, actor control.Actor, r *Request) (*Result, error) {
	if r.Clear && control.Restricted(ctx) {
		return nil, control.Refusef(control.CodeForbidden, "only an administrator can lift a block or an opt-out")
	}
	if err := r.checkConsent(ctx, svc); err != nil {
		return nil, err
	}
	region, err := Region(ctx, svc)
	if err != nil {
		return nil, err
	}
	result := new(Result)
	addresses, err := r.read(ctx, region, func(message string) { result.Warnings = append(result.Warnings, message) })
	if err != nil {
		return nil, control.Refusef(control.CodeInvalid, "%v; nothing was changed", err)
	}
	result.Addresses = len(addresses)
	if r.DryRun {
		return result, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), applyTimeout)
	defer cancel()
	return result, svc.Audited(ctx, actor, r.auditEntry(len(addresses)), func() error {
		if err := Change(ctx, svc.Conn().NATS(), addresses, r.change()); err != nil {
			return fmt.Errorf("the change may be stored only in part, so repeat it: %w", err)
		}
		return nil
	})
}

// checkConsent refuses a name that no channel can read, because its opt-outs would stop nothing.
func (r *Request) checkConsent(ctx context.Context, svc *control.Service) error {
	if r.Consent == "" {
		return nil
	}
	_, all, err := svc.Conn().Definitions().Current(ctx)
	key := audience.JoinKey(audience.KindConsent, r.Consent)
	if err != nil || slices.ContainsFunc(all, func(d *audience.Definition) bool { return d.Audience == key }) {
		return err
	}
	return control.Refusef(control.CodeInvalid, "that consent is not declared: name a channel's consent, or none at all to block every channel")
}

// read returns the request's distinct addresses in canonical form.
func (r *Request) read(ctx context.Context, region string, warn func(string)) (all []string, err error) {
	add := func(text string) error {
		canonical, err := Canonical(text, region)
		if err == nil {
			all = append(all, canonical)
		}
		return err
	}
	for i, text := range r.Addresses {
		if err := add(text); err != nil {
			return nil, fmt.Errorf("address %d: %w", i+1, err)
		}
	}
	if r.Text != "" {
		if _, err := erasure.ReadCheckedAddresses(ctx, strings.NewReader(r.Text), r.Column, warn, add); err != nil {
			return nil, err
		}
	}
	slices.Sort(all)
	all = slices.Compact(all)
	if len(all) == 0 || len(all) > AddressesMax {
		return nil, fmt.Errorf("give 1 to 100,000 addresses, not %d", len(all))
	}
	return all, nil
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

// Change edits the records of any number of canonical addresses.
func Change(ctx context.Context, nc *nats.Conn, addresses []string, change *address.Change) error {
	for batch := range slices.Chunk(addresses, address.BatchMax) {
		request := address.ChangeRequest{Addresses: batch, Change: *change}
		if _, err := node.Ask[struct{}](ctx, nc, address.SubjectChange, request, queryTimeout); err != nil {
			return err
		}
	}
	return nil
}
