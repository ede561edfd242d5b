package bus

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/wire/address"
	"github.com/usher-audiences/usher/rules"
)

// Channels are resources, which no step reads. So each revision lists what a step needs of them, and partitions
// change that list at a position in their logs.

// addressSecretKey names the secret from which the keys of addresses are derived. It is in the definitions' bucket, so
// it stays with the snapshots through every backup, restore and migration.
const addressSecretKey = "address-secret"

// AddressSecret returns the installation's secret for the keys of addresses. It creates one if there is none.
func (d *Definitions) AddressSecret(ctx context.Context) ([]byte, error) {
	for {
		m, err := d.get(ctx, addressSecretKey)
		switch {
		case err != nil:
			return nil, err
		case m != nil && len(m.Data) != address.SecretSize:
			return nil, fmt.Errorf("%s is damaged: restore a backup", definitionSubject(addressSecretKey))
		case m != nil:
			return m.Data, nil
		}
		secret := make([]byte, address.SecretSize)
		_, _ = rand.Read(secret) // does not fail
		if _, err := d.create(ctx, addressSecretKey, secret); err != nil {
			return nil, err
		}
	}
}

// withAddressSecret returns a rule set for live steps, which send opt-outs to addresses.
func (d *Definitions) withAddressSecret(ctx context.Context, set *rules.RuleSet) (*rules.RuleSet, error) {
	if len(set.Channels()) == 0 {
		return set, nil
	}
	secret, err := d.AddressSecret(ctx)
	if err != nil {
		return nil, err
	}
	return set.WithChannels(set.Channels(), secret), nil
}

// PlanChannels returns a dry run's change with some channels replaced, by name. A nil one is removed. The others stay,
// so concurrent changes of different channels do not undo each other. The error wraps [ErrConflict] if the change is
// outdated.
func (d *Definitions) PlanChannels(ctx context.Context, change Change, channels map[string]*rules.Channel) (Change, error) {
	if change.planned == nil {
		next, err := d.change(ctx, ApplyOptions{DryRun: true, On: &change.Revision}, func(set *definitionSet) error {
			set.channels = withChannels(set.channels, channels)
			return nil
		})
		change.Channels, change.planned = next.Channels, next.planned
		return change, err
	}
	p := change.planned
	next := withChannels(p.next.Channels, channels)
	change.Channels = change.Channels || !slices.Equal(next, p.next.Channels)
	p.set.channels, p.next.Channels = next, next
	p.next.Digest = digestOf(&p.next)
	return change, nil
}

// AddChannels stores a revision with those of some channels that the newest does not name, if there are any.
func (d *Definitions) AddChannels(ctx context.Context, channels map[string]*rules.Channel) (Change, error) {
	return d.change(ctx, ApplyOptions{}, func(set *definitionSet) error {
		missing := maps.Clone(channels)
		for _, c := range set.channels {
			delete(missing, c.Name)
		}
		set.channels = withChannels(set.channels, missing)
		return nil
	})
}

func withChannels(list []rules.Channel, replaced map[string]*rules.Channel) []rules.Channel {
	list = slices.DeleteFunc(slices.Clone(list), func(c rules.Channel) bool {
		_, found := replaced[c.Name]
		return found
	})
	for _, c := range replaced {
		if c != nil {
			list = append(list, *c)
		}
	}
	slices.SortFunc(list, func(a, b rules.Channel) int { return strings.Compare(a.Name, b.Name) })
	return list
}
