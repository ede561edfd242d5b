package node

import (
	"context"
	"errors"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
)

// A campaign's look-up of its recipient continues here, because a channel has rules of its own: the person needs a
// usable address and consent, must not be excluded, and must be within the channel's limit.
//
// Package campaign decides who gets a channel's message. The node reads the facts, and reserves the slots.

const (
	// internalSlotPrefix begins the names of the slots that count towards no channel's limit.
	internalSlotPrefix = "/"

	// A token that its vendor no longer knows is a slot of the recipient on unregisteredChannel, which is no valid
	// name. So it follows a merge, and is erased with the user.
	unregisteredChannel = internalSlotPrefix + "unregistered"
	unregisteredFor     = 30 * 24 * time.Hour
)

// channelRecipient completes a recipient for a channel, or returns why they are skipped.
func (s *services) channelRecipient(ctx context.Context, r *destination.RecipientRequest, user *contact, to *destination.Recipient) (*destination.Recipient, error) {
	announcement, err := s.announcementOf(ctx, r, user)
	if err != nil {
		return nil, err
	}
	a, err := s.admit(ctx, r, user, announcement)
	switch {
	case errors.Is(err, errBehind) || retryable(err):
		return &destination.Recipient{Behind: true}, nil
	case err != nil:
		return nil, err
	case a.Skip != "":
		return &destination.Recipient{Skip: destination.Skip(a.Skip), OptedOut: a.OptedOut, Zone: user.Zone}, nil
	}
	to.Zone = user.Zone
	to.Attributes = preset.WithAddress(user.Attributes, a.Value)
	to.Unregister = func(ctx context.Context, token string) error {
		slot := rules.Slot{Channel: unregisteredChannel, Message: campaign.TokenHash(token), Until: s.node.conn.Now().Add(unregisteredFor).UnixMilli()}
		return s.reserveUser(ctx, user, slot, audience.CapCountMax)
	}
	to.HasAnnouncement = len(a.HasAnnouncement) > 0
	to.Slot = (&reservation{services: s, request: r, user: user, admitted: a, announcement: announcement}).slot()
	return to, nil
}

// admit reads the records of a recipient's addresses, and returns the channel's decision.
func (s *services) admit(ctx context.Context, r *destination.RecipientRequest, user *contact, announcement string) (*campaign.Admission, error) {
	policy := *r.Policy
	if policy.NeedsRegion(user.state().Address) {
		var err error
		if policy.DefaultRegion, err = s.defaultRegion(ctx); err != nil {
			return nil, err
		}
	}
	records := make(map[string]campaign.Record)
	for _, canonical := range policy.RecordsNeeded(user.state()) {
		record, err := s.channelRecord(ctx, r, canonical, announcement)
		if err != nil {
			return nil, err
		}
		records[canonical] = record
	}
	return policy.Admit(user.state(), records), nil
}

// channelRecord reads what is known of an address, for one message.
func (s *services) channelRecord(ctx context.Context, r *destination.RecipientRequest, canonical, announcement string) (campaign.Record, error) {
	status, err := s.addressRecord(ctx, canonical, r.Channel, r.Message)
	if err != nil {
		return campaign.Record{}, err
	}
	record := campaign.Record{
		Record: status.Record, Slots: status.Slots[r.Channel], HasSlot: status.HasSlot, Announced: status.Slots[announcement] > 0,
	}
	if record.Announced {
		own, err := s.addressRecord(ctx, canonical, announcement, r.Message)
		if err != nil {
			return campaign.Record{}, err
		}
		record.HasAnnouncement = own.HasSlot
	}
	record.Listed, err = s.isExcluded(ctx, r.Policy, status)
	return record, err
}

// defaultRegion returns the region in which `usher suppress` reads a national number.
func (s *services) defaultRegion(ctx context.Context) (string, error) {
	region, err := s.node.Control().PhoneRegion(ctx)
	if err != nil || region != "" {
		return region, err
	}
	revision, err := s.node.conn.Definitions().Newest(ctx)
	if err != nil {
		return "", err
	}
	if set := s.node.activeRules(revision); set != nil { // saves reading the manifest for each message
		return campaign.SharedRegion(set.Channels()), nil
	}
	manifest, err := s.node.conn.Definitions().Manifest(ctx)
	return campaign.SharedRegion(manifest.Channels), err
}

// isExcluded reports whether an address is on a list that a channel excludes. It reads nothing for one on no list.
func (s *services) isExcluded(ctx context.Context, p *campaign.Policy, record *address.Status) (bool, error) {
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

// reserveUser asks for a slot of a user within a limit. An expired slot releases that of its message.
func (s *services) reserveUser(ctx context.Context, user *contact, slot rules.Slot, limit int) error {
	return s.appendTransfer(ctx, user.key, partition.EncodeReservation(user.key, user.Applied, slot, limit))
}
