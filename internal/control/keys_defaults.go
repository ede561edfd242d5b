package control

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
)

// backgroundIdentify names, among a key's background calls, an identify call that belongs to no visit.
const backgroundIdentify = "identify"

// KeyDefaults returns the options that a new write key has unless its creator chooses others.
func KeyDefaults(at level.Level, public bool) *bus.WriteKey {
	switch {
	case !at.HasIntakeOptions():
		return &bus.WriteKey{Public: public}
	case public:
		return &bus.WriteKey{Public: true, ParseUserAgent: true, CopyTimezone: true, DropEchoes: true}
	default:
		return &bus.WriteKey{Background: []string{backgroundIdentify}, DropEchoes: true}
	}
}

// checkKeyLevel refuses the options that the gateways of the previous release would ignore.
func checkKeyLevel(key *bus.WriteKey, at level.Level) error {
	switch {
	case at.HasIntakeOptions():
		return nil
	case key.CopyTimezone:
		return at.Refuse(level.Level.HasIntakeOptions, "copying time zones")
	case key.DropEchoes:
		return at.Refuse(level.Level.HasIntakeOptions, "dropping echoes")
	case len(key.Background) > 0:
		return at.Refuse(level.Level.HasIntakeOptions, "marking background calls")
	default:
		return nil
	}
}

// keyDefault describes an option that [KeyDefaults] can switch on.
type keyDefault struct {
	effect  string
	offFlag string
	isOn    func(*bus.WriteKey) bool
}

func keyDefaults() []keyDefault {
	return []keyDefault{
		{
			effect: "adds the device, browser and OS to events", offFlag: "--parse-user-agent=false",
			isOn: func(key *bus.WriteKey) bool { return key.ParseUserAgent },
		},
		{
			effect: "copies context.timezone into the trait timezone", offFlag: "--copy-timezone=false",
			isOn: func(key *bus.WriteKey) bool { return key.CopyTimezone },
		},
		{
			effect: "opens no session for an identify call without an anonymousId, page or device", offFlag: "--background ''",
			isOn: marksIdentify,
		},
		{
			effect: "drops the calls that Usher's own destinations have sent", offFlag: "--drop-echoes=false",
			isOn: func(key *bus.WriteKey) bool { return key.DropEchoes },
		},
	}
}

func marksIdentify(key *bus.WriteKey) bool {
	return rules.Names(key.Background).Has(backgroundIdentify)
}

// defaultNotes describes the defaults that a new key has, and names the existing keys of its kind that lack them.
// It does so even without such keys, because a rotation may have revoked the old key first.
func defaultNotes(key, defaults *bus.WriteKey, existing []bus.WriteKey) (notes []string) {
	for _, option := range keyDefaults() {
		if !option.isOn(defaults) || !option.isOn(key) {
			continue
		}
		var lacking []string
		for i := range existing {
			if other := &existing[i]; other.Public == key.Public && !option.isOn(other) {
				lacking = append(lacking, strconv.Quote(other.Name))
			}
		}
		note := fmt.Sprintf("this key %s (off: %s)", option.effect, option.offFlag)
		if len(lacking) > 0 {
			note = "unlike " + firstNames(lacking) + ", " + note
		}
		notes = append(notes, note)
	}
	return notes
}

func firstNames(names []string) string {
	const namedMax = 5
	if len(names) > namedMax {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namedMax], ", "), len(names)-namedMax)
	}
	return strings.Join(names, ", ")
}

// keyWarnings reports the side effects of a key's new options.
func (s *Service) keyWarnings(ctx context.Context, before, key *bus.WriteKey) (warnings []string) {
	if marksIdentify(before) && !marksIdentify(key) && len(key.Background) > 0 {
		warnings = append(warnings, "the background calls do not include identify, so each identify call opens a session: add identify to the list")
	}
	if before.CopyTimezone || !key.CopyTimezone {
		return warnings
	}
	triggers, err := s.RepeatableTriggers(ctx)
	if err != nil {
		return append(warnings, "could not check which triggers a new time zone can repeat: "+err.Error())
	}
	for _, t := range triggers {
		warnings = append(warnings, fmt.Sprintf(
			"a new time zone can repeat a day, so the trigger %s can send twice: give the audience %s max_entries", t.Destination, t.Audience))
	}
	return warnings
}
