package rules

import (
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/membership"
)

// placeholdersSince is the first evaluation version that rejects placeholder ids.
const placeholdersSince = 16

// WithPlaceholders returns the rule set with another list of placeholder ids.
// [Compile] sets the default list.
func (rs *RuleSet) WithPlaceholders(p membership.Placeholders) *RuleSet {
	if p == rs.placeholders {
		return rs
	}
	with := *rs
	with.placeholders = p
	return &with
}

// Placeholders returns the placeholder ids of the revision.
func (rs *RuleSet) Placeholders() membership.Placeholders { return rs.placeholders }

// Admit applies the revision's placeholder ids to a logged message. It rejects an
// event or trait update whose key is a placeholder, because the message was routed
// by that key. Any other placeholder id in it becomes missing. The original event or
// update is not modified.
func (rs *RuleSet) Admit(in *Input) *membership.Rejection {
	p := rs.placeholders
	switch {
	case rs.evaluation < placeholdersSince:
	case in.Kind == EventInput && in.Event != nil && in.Event.HasPlaceholder(p):
		if p.Has(string(in.Event.Key)) {
			return placeholderKey(in.Event.Key)
		}
		ev := *in.Event
		ev.AnonymousID, ev.PreviousID = realID(ev.AnonymousID, p), realID(ev.PreviousID, p)
		in.Event = &ev
	case in.Kind == TraitsInput && in.Traits != nil && in.Traits.HasPlaceholder(p):
		if p.Has(string(in.Traits.Key)) {
			return placeholderKey(in.Traits.Key)
		}
		update := *in.Traits
		update.AnonymousID = ""
		in.Traits = &update
	}
	return nil
}

// HasPlaceholder reports whether any id of the event is a placeholder.
func (ev *Event) HasPlaceholder(p membership.Placeholders) bool {
	return p.Has(ev.UserID) || p.Has(ev.AnonymousID) || p.Has(ev.PreviousID)
}

// HasPlaceholder reports whether any id of the update is a placeholder.
func (u *TraitUpdate) HasPlaceholder(p membership.Placeholders) bool {
	return p.Has(u.UserID) || p.Has(u.AnonymousID)
}

func realID(id string, p membership.Placeholders) string {
	if p.Has(id) {
		return ""
	}
	return id
}

func placeholderKey(key membership.UserKey) *membership.Rejection {
	return &membership.Rejection{Reason: membership.ReasonPlaceholder,
		Detail: "the key " + strconv.Quote(string(key)) + " is a placeholder, not a user: leave the id out, or change the list with `usher placeholders`"}
}

// IgnorePlaceholders returns a JSON event or trait update in which placeholder ids
// count as missing. Producers call it before they route a message by its key.
//
// A userId, anonymousId or previousId that is a placeholder is renamed to
// ignoredUserId, ignoredAnonymousId or ignoredPreviousId, so that the log still shows
// what was sent. All other bytes stay. The body is returned unchanged if it is
// malformed or has no other key: it is then rejected with the precise reason.
func IgnorePlaceholders(body string, p membership.Placeholders) string {
	sc := scanner{s: body}
	if sc.peek() != '{' {
		return body
	}
	x := extractor{sc: sc}
	var out strings.Builder
	copied := 0
	var userID, anonymousID string
	for ok := x.sc.open('}'); ok; ok = x.sc.more('}') {
		from := x.sc.i
		name, _ := x.sc.name()
		to := x.sc.i
		if name != "userId" && name != "anonymousId" && name != "previousId" {
			x.sc.skip()
			continue
		}
		var id string
		x.readID(&id)
		if p.Has(id) {
			out.WriteString(body[copied:from] + `"ignored` + strings.ToUpper(name[:1]) + name[1:] + `":`)
			copied, id = to, ""
		}
		switch name {
		case "userId":
			userID = id
		case "anonymousId":
			anonymousID = id
		}
	}
	noKey := userID == "" && anonymousID == ""
	if copied == 0 || x.sc.err != nil || noKey {
		return body
	}
	out.WriteString(body[copied:])
	return out.String()
}
