package node

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// A channel decides by two keys: the recipient's, and that of their address, which all ids with that address share.
// A trait may hold a list of addresses. Each is then judged alone, and the message goes to those that pass.

const (
	// A token that its vendor no longer knows is a slot of the recipient on unregisteredChannel, which is no valid
	// name. So it follows a merge, and is erased with the user.
	unregisteredChannel = "/unregistered"
	unregisteredFor     = 30 * 24 * time.Hour
)

// admission is a channel's decision on a recipient.
type admission struct {
	skip     destination.Skip // the reason of the first address, if none passes
	optedOut bool
	value    any             // what the channel sends as the address
	hasSlot  map[string]bool // by canonical address in value: whether the message has one of its slots
}

// channelRecipient completes a recipient for a channel, or returns why they are skipped.
func (s *services) channelRecipient(ctx context.Context, r *destination.RecipientRequest, user *contact, to *destination.Recipient) (*destination.Recipient, error) {
	a, err := s.admit(ctx, r, user)
	switch {
	case errors.Is(err, errBehind) || retryable(err):
		return &destination.Recipient{Behind: true}, nil
	case err != nil:
		return nil, err
	case a.skip != "":
		return &destination.Recipient{Skip: a.skip, OptedOut: a.optedOut}, nil
	}
	to.Attributes = preset.WithAddress(user.Attributes, a.value)
	to.Unregister = func(ctx context.Context, token string) error {
		slot := rules.Slot{Channel: unregisteredChannel, Message: tokenHash(token), Until: s.node.conn.Now().Add(unregisteredFor).UnixMilli()}
		return s.reserveUser(ctx, user, slot, audience.CapCountMax)
	}
	if r.Policy.Limit > 0 {
		to.Slot = (&reservation{s, r, user, a}).slot()
	}
	return to, nil
}

// admit applies a channel's checks to each of a recipient's addresses.
func (s *services) admit(ctx context.Context, r *destination.RecipientRequest, user *contact) (*admission, error) {
	a := &admission{optedOut: user.OptedOut, hasSlot: map[string]bool{}}
	items, isList := user.Address.([]any)
	if isList = isList && r.Policy.Kind == preset.AnyAddress; !isList {
		items = []any{user.Address}
	}
	var passed []any
	for _, item := range items {
		if outbound.IsBlank(item) {
			continue
		}
		value, skip, err := s.admitAddress(ctx, r, user, item, a)
		if err != nil {
			return nil, err
		}
		if a.skip = cmp.Or(a.skip, skip); skip == "" {
			passed = append(passed, value)
		}
	}
	switch {
	case len(passed) == 0:
		a.skip = cmp.Or(a.skip, destination.SkipNoAddress)
	case isList:
		a.skip, a.value = "", passed
	default:
		a.value = passed[0]
	}
	return a, nil
}

// admitAddress returns the value to send for one address, or the first reason against it. It notes an opt-out and the
// slot in a.
func (s *services) admitAddress(ctx context.Context, r *destination.RecipientRequest, user *contact, item any, a *admission) (any, destination.Skip, error) {
	p := r.Policy
	value, usable := p.Usable(item)
	if !usable {
		return nil, destination.SkipBadAddress, nil
	}
	if token, ok := item.(string); ok && len(user.Noted) > 0 && slices.Contains(user.Noted, tokenHash(token)) {
		return nil, destination.SkipUnregistered, nil
	}
	canonical, record := address.Canonical(item, p.Region()), new(address.Status)
	var err error
	if canonical != "" {
		if record, err = s.addressRecord(ctx, canonical, r.Channel, r.Message); err != nil {
			return nil, "", err
		}
	}
	listed, err := s.isExcluded(ctx, p, record)
	if err != nil {
		return nil, "", err
	}
	optOut := record.OptOuts[p.Consent]
	optedOut := optOut != 0 && user.GrantedAt <= optOut
	a.optedOut = a.optedOut || optedOut
	full := func(used int, held bool) bool { return p.Limit > 0 && used >= p.Limit && !held }
	switch {
	case record.BlockedAt != 0:
		return nil, destination.SkipSuppressed, nil
	case p.Consent != preset.NoConsent && (!user.Consents || optedOut):
		return nil, destination.SkipNoConsent, nil
	case user.Excluded || listed:
		return nil, destination.SkipExcluded, nil
	case full(user.Slots, user.HasSlot) || full(record.Slots[r.Channel], record.HasSlot):
		return nil, destination.SkipLimitReached, nil
	}
	if canonical != "" {
		a.hasSlot[canonical] = record.HasSlot
	}
	return value, "", nil
}

// isExcluded reports whether an address is on a list that a channel excludes. It reads nothing for one on no list.
func (s *services) isExcluded(ctx context.Context, p *preset.Policy, record *address.Status) (bool, error) {
	if p.Exclude == "" || len(record.Lists) == 0 {
		return false, nil
	}
	revision, err := s.node.conn.Definitions().Newest(ctx)
	if err != nil {
		return false, err
	}
	all, err := s.node.Definitions(ctx, revision)
	if err != nil {
		return false, err
	}
	for _, list := range listdef.Within(all, p.Exclude) {
		if record.Lists[list] == 0 {
			continue
		}
		uploads, err := s.node.Control().AddressUploads(ctx, list)
		if err != nil || uploads.Includes(record.Lists[list]) {
			return err == nil, err
		}
	}
	return false, nil
}

func tokenHash(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:8])
}

// reserveUser asks for a slot of a user within a limit. An expired slot releases that of its message.
func (s *services) reserveUser(ctx context.Context, user *contact, slot rules.Slot, limit int) error {
	return s.appendTransfer(ctx, user.key, partition.EncodeReservation(user.key, user.Applied, slot, limit))
}

// reservation is one attempt's claim on the slots of a recipient and of their addresses.
type reservation struct {
	*services
	request  *destination.RecipientRequest
	user     *contact
	admitted *admission
}

func (v *reservation) slot() *destination.Slot {
	return &destination.Slot{Held: v.user.HasSlot && v.admitted.hasAllSlots(), Take: v.take, Release: v.release}
}

func (a *admission) hasAllSlots() bool {
	for _, has := range a.hasSlot {
		if !has {
			return false
		}
	}
	return true
}

// take asks for an address's slot only once the user's is granted. If two messages to one person could each get one of
// the two, both would be skipped.
func (v *reservation) take(ctx context.Context) (bool, error) {
	r := v.request
	slot := rules.Slot{Channel: r.Channel, Message: r.Message, Until: r.SlotUntil(v.node.conn.Now())}
	if err := v.reserveUser(ctx, v.user, slot, r.Policy.Limit); err != nil {
		return false, fmt.Errorf("reserve a slot of the channel's limit: %w", err)
	}
	user, err := v.reread(ctx, r, v.user)
	if err != nil || !user.HasSlot || user.skip(r) != "" {
		return false, err
	}
	for canonical := range v.admitted.hasSlot {
		if err := v.reserveAddress(ctx, canonical, slot, r.Policy.Limit); err != nil {
			return false, fmt.Errorf("reserve a slot of the address: %w", err)
		}
	}
	after, err := v.admit(ctx, r, user)
	return err == nil && after.hasAllSlots() && reflect.DeepEqual(after.value, v.admitted.value), err
}

// release frees the slots that no earlier attempt held. The address's go first, so that the user's next message does
// not find them taken.
func (v *reservation) release(ctx context.Context) (err error) {
	r := v.request
	expired := rules.Slot{Channel: r.Channel, Message: r.Message}
	for canonical, held := range v.admitted.hasSlot {
		if !held {
			err = errors.Join(err, v.reserveAddress(ctx, canonical, expired, r.Policy.Limit))
		}
	}
	if !v.user.HasSlot {
		err = errors.Join(err, v.reserveUser(ctx, v.user, expired, r.Policy.Limit))
	}
	return err
}
