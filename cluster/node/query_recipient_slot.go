package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/rules"
)

// Before a campaign sends a message, the look-up of its recipient reserves slots for it, so that two campaigns that
// send at the same time cannot together exceed a channel's limit.
//
// An attempt takes up to three kinds of slots, each only once the one before is granted (rule 31e):
//
//  1. the user's, within the channel's limit;
//  2. an announcement's, of which each address has one;
//  3. the address's, within the channel's limit.
//
// For example, Ann's account and her signed-out device have the same address. Without this order, the account could
// get the announcement's slot while the device got the limit's last one, and both would be skipped. The slots are
// released in the opposite order.

// announcedFor is how long an address remembers an announcement.
const announcedFor = 30 * 24 * time.Hour

// reservation is one attempt's claim on the slots of a recipient and of their addresses.
type reservation struct {
	*services
	request  *destination.RecipientRequest
	user     *contact
	admitted *campaign.Admission
	// announcement is the result of [services.announcementOf].
	announcement string
}

// announcementOf returns the name of the slots by which a campaign reaches each address once, or "" if it has none.
// No channel has such a name.
func (s *services) announcementOf(ctx context.Context, r *destination.RecipientRequest, user *contact) (string, error) {
	if r.Entity || r.Generation == "" {
		return "", nil
	}
	set, err := s.rulesSince(ctx, user.Revision)
	if err != nil {
		return "", fmt.Errorf("read the campaign's audience: %w", err)
	}
	d, exists := set.Definition(r.Audience)
	if !exists || !d.Announces() || !set.Level().AnnouncesOncePerAddress() {
		return "", nil
	}
	return internalSlotPrefix + r.Generation + "/" + string(r.Audience), nil
}

// rulesSince returns the rule set of a revision, or of a later one. It may lack the rows of models.
func (s *services) rulesSince(ctx context.Context, revision uint64) (*rules.RuleSet, error) {
	if set := s.node.activeRules(revision); set != nil {
		return set, nil
	}
	if set := s.compiled.Load(); set != nil && set.Revision() >= revision {
		return set, nil
	}
	_, set, err := s.node.conn.Definitions().RuleSet(ctx, revision)
	if err == nil {
		s.compiled.Store(set)
	}
	return set, err
}

// slot returns nil if the message needs none.
func (v *reservation) slot() *destination.Slot {
	announced := v.announcedAddresses()
	if !v.hasLimit() && len(announced) == 0 {
		return nil
	}
	holdsLimit := !v.hasLimit() || (v.user.HasSlot && v.admitted.HasAllSlots())
	holdsAnnouncement := !slices.ContainsFunc(announced, v.lacksAnnouncement)
	return &destination.Slot{Held: holdsLimit && holdsAnnouncement, Take: v.take, Release: v.release}
}

func (v *reservation) hasLimit() bool { return v.request.Policy.Limit > 0 }

// announcedAddresses returns those that need the announcement's slot, in the order in which every sender takes them.
func (v *reservation) announcedAddresses() []string {
	if v.announcement == "" {
		return nil
	}
	return slices.Sorted(maps.Keys(v.admitted.HasSlot))
}

// lacksAnnouncement reports whether no earlier attempt has left the message with the announcement's slot of an address.
func (v *reservation) lacksAnnouncement(canonical string) bool {
	return !slices.Contains(v.admitted.HasAnnouncement, canonical)
}

func (v *reservation) take(ctx context.Context) (bool, error) {
	if !v.hasLimit() {
		return v.takeAnnouncement(ctx)
	}
	r := v.request
	slot := rules.Slot{Channel: r.Channel, Message: r.Message, Until: r.SlotUntil(v.node.conn.Now())}
	if err := v.reserveUser(ctx, v.user, slot, r.Policy.Limit); err != nil {
		return false, fmt.Errorf("reserve a slot of the channel's limit: %w", err)
	}
	user, err := v.reread(ctx, r, v.user)
	if err != nil || !user.HasSlot || user.skip(r) != "" {
		return false, err
	}
	if taken, err := v.takeAnnouncement(ctx); !taken {
		return false, err
	}
	for canonical := range v.admitted.HasSlot {
		if err := v.reserveAddress(ctx, canonical, slot, r.Policy.Limit); err != nil {
			return false, fmt.Errorf("reserve a slot of the address: %w", err)
		}
	}
	after, err := v.admit(ctx, r, user, v.announcement)
	return err == nil && after.HasAllSlots() && reflect.DeepEqual(after.Value, v.admitted.Value), err
}

// takeAnnouncement reports whether the message has the announcement's slot of each address that needs one.
func (v *reservation) takeAnnouncement(ctx context.Context) (bool, error) {
	until := v.node.conn.Now().Add(announcedFor)
	slot := rules.Slot{Channel: v.announcement, Message: v.request.Message, Until: until.UnixMilli()}
	for _, canonical := range v.announcedAddresses() {
		if err := v.reserveAddress(ctx, canonical, slot, 1); err != nil {
			return false, fmt.Errorf("reserve the announcement's slot of the address: %w", err)
		}
		status, err := v.addressRecord(ctx, canonical, slot.Channel, slot.Message)
		if err != nil || !status.HasSlot {
			return false, err
		}
	}
	return true, nil
}

// release frees the slots that no earlier attempt held.
func (v *reservation) release(ctx context.Context) (err error) {
	if !v.hasLimit() {
		return v.releaseAnnouncement(ctx)
	}
	r := v.request
	expired := rules.Slot{Channel: r.Channel, Message: r.Message}
	for canonical, held := range v.admitted.HasSlot {
		if !held {
			err = errors.Join(err, v.reserveAddress(ctx, canonical, expired, r.Policy.Limit))
		}
	}
	err = errors.Join(err, v.releaseAnnouncement(ctx))
	if !v.user.HasSlot {
		err = errors.Join(err, v.reserveUser(ctx, v.user, expired, r.Policy.Limit))
	}
	return err
}

func (v *reservation) releaseAnnouncement(ctx context.Context) (err error) {
	expired := rules.Slot{Channel: v.announcement, Message: v.request.Message}
	for _, canonical := range slices.Backward(v.announcedAddresses()) {
		if v.lacksAnnouncement(canonical) {
			err = errors.Join(err, v.reserveAddress(ctx, canonical, expired, 1))
		}
	}
	return err
}
