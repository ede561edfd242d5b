package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/sharedid"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// devicesMax is the most devices that one person plausibly uses within the sample.
	devicesMax = 20
	// Some server libraries make up an anonymous id for each event. That is assumed once madeUpUsers users each have
	// madeUpIDs ids that only one event of a server has.
	madeUpUsers, madeUpIDs = 10, 3
)

// senders finds the ids that stand for many people.
type senders struct {
	placeholders membership.Placeholders // the check "identity" reports those
	users        map[string]*sender      // by user id
	shared       map[string]*sender      // by shared anonymous id
}

// sender is what one id has sent.
type sender struct {
	events int
	names  map[eventName]bool
	// devices has a user's anonymous ids. The value is false for one that only one event of a server has.
	devices map[string]bool
}

func newSenders(placeholders membership.Placeholders) *senders {
	return &senders{placeholders: placeholders, users: make(map[string]*sender), shared: make(map[string]*sender)}
}

func (s *senders) add(ev *rules.Event, name eventName) {
	switch {
	case ev.AnonymousID == "" || s.placeholders.Has(ev.AnonymousID) || s.placeholders.Has(ev.UserID):
	case sharedid.Is(ev.AnonymousID) && ev.AnonymousID != ev.UserID:
		from := senderIn(s.shared, ev.AnonymousID)
		from.events++
		if ev.UserID == "" {
			from.names[name] = true
		}
	case ev.UserID != "":
		from := senderIn(s.users, ev.UserID)
		_, repeated := from.devices[ev.AnonymousID]
		from.devices[strings.Clone(ev.AnonymousID)] = repeated || ev.Public
		from.names[name] = true
	}
}

func senderIn(all map[string]*sender, id string) *sender {
	if all[id] == nil {
		all[strings.Clone(id)] = &sender{names: make(map[eventName]bool), devices: make(map[string]bool)}
	}
	return all[id]
}

// doubtful counts the devices that a server may have made up.
func (s *sender) doubtful() (n int) {
	for _, certain := range s.devices {
		if !certain {
			n++
		}
	}
	return n
}

// affects returns the definitions that select any of the sender's events.
func (s *sender) affects(uses []use) []control.Ref {
	names := slices.Collect(maps.Keys(s.names))
	return affected(uses, func(u *use) bool { return slices.ContainsFunc(names, u.selects) })
}

// madeUp reports whether a server makes up anonymous ids.
func (s *senders) madeUp() bool {
	users := 0
	for _, user := range s.users {
		if user.doubtful() >= madeUpIDs {
			users++
		}
	}
	return users >= madeUpUsers
}

// crowded returns the user ids that come from implausibly many devices, and from how many.
func (s *senders) crowded() map[string]int {
	madeUp := s.madeUp()
	crowded := make(map[string]int)
	for id, user := range s.users {
		devices := len(user.devices)
		if madeUp {
			devices -= user.doubtful()
		}
		if devices > devicesMax {
			crowded[id] = devices
		}
	}
	return crowded
}

func (s *senders) findings(uses []use) (found []finding) {
	crowded := s.crowded()
	for _, id := range slices.Sorted(maps.Keys(crowded)) {
		found = append(found, eventsWarning("ids",
			fmt.Sprintf("the user id %q comes from %d devices, so strangers probably share one profile", audience.ClipWord(id), crowded[id]),
			"if it is no person, have the site leave it out, and run `usher placeholders --add ID` and `usher forget ID`", s.users[id].affects(uses)))
	}
	for _, id := range slices.Sorted(maps.Keys(s.shared)) {
		found = append(found, eventsWarning("ids",
			fmt.Sprintf("strangers share the anonymous id %q (events: %d), so it gets no message, and its history never joins a user's", id, s.shared[id].events),
			"have the site give each device its own random anonymousId", s.shared[id].affects(uses)))
	}
	return found
}
