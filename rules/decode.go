package rules

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// extractor decodes one message in one pass.
type extractor struct {
	sc    scanner
	ev    *Event
	paths *pathSet // nil for a trait update
	found []value  // each path at most once

	seen         [3]bool     // whether properties, context and traits have occurred
	flat         []*pathNode // of values in found whose member is named like a whole dotted path
	badUserID    bool        // userId is there, but neither text nor a number
	callName     string      // the type member
	typed        bool        // the type member is present and not null
	eventName    string      // the event member
	pageName     string      // the name member
	timestamp    string
	imported     bool // the imported member of a trait update is true
	tooLarge     bool // likewise
	badTimestamp bool // timestamp is there, but neither text nor a number

	// The message from the value of the last member of each name on, or "" if it has none.
	properties, context, traits  string
	initial, owner, changedAfter string // of a trait update
}

// decodeInto reads JSON text into an existing event, whose memory it reuses.
func (rs *RuleSet) decodeInto(ev *Event, body string) *membership.Rejection {
	if cap(ev.values) == 0 {
		ev.values = ev.few[:0]
	}
	x := extractor{sc: scanner{s: body}, ev: ev, paths: rs.paths, found: ev.values[:0]}
	ev.reset(rs, body)
	if !x.topLevel() || !x.finishKey() || !x.finishCall() || !x.finishTimestamp() {
		return x.sc.err
	}
	ev.Withdrawal = ev.Withdrawal && ev.Call == audience.Identify && ev.Import == nil
	if ev.SetsTraits() {
		x.finishTraits()
	}
	if len(x.flat) > 0 {
		x.finishFlat()
	}
	x.finishSession()
	if len(rs.paths.derived) > 0 {
		x.finishLookups(rs.rows)
	}
	ev.values = x.found
	return nil
}

// topLevel reads the outermost object.
func (x *extractor) topLevel() bool {
	if x.sc.peek() != '{' {
		x.sc.err = &membership.Rejection{Reason: membership.ReasonNotJSON, Detail: describeNonObject(x.sc.rest())}
		return false
	}
	for ok := x.sc.open('}'); ok; ok = x.sc.more('}') {
		name, named := x.sc.name()
		if !named || !x.field(name) {
			return false
		}
	}
	if x.sc.err != nil {
		return false
	}
	x.sc.peek() // skips white space
	if x.sc.i < len(x.sc.s) {
		return x.sc.fail(membership.ReasonNotJSON, "unexpected data after the object")
	}
	return true
}

// field reads one top-level member.
func (x *extractor) field(name string) bool {
	if x.paths == nil {
		return x.traitsField(name)
	}
	return x.eventField(name)
}

// eventField reads one top-level member of an event.
func (x *extractor) eventField(name string) bool {
	switch name {
	case "properties":
		x.properties = x.sc.rest()
		return x.top(&x.paths.properties, 0)
	case "context":
		x.context = x.sc.rest()
		return x.top(&x.paths.context, 1)
	case "traits":
		x.traits = x.sc.rest()
		return x.top(&x.paths.traits, 2)
	case "type":
		x.typed = x.sc.peek() != 'n'
		return x.readText(&x.callName)
	case "event":
		return x.readText(&x.eventName)
	case "name":
		return x.readText(&x.pageName)
	case "messageId":
		return x.readID(&x.ev.MessageID)
	case "dedupId":
		return x.readID(&x.ev.DedupID)
	case "withdrawal":
		x.ev.Withdrawal = x.sc.peek() == 't'
		return x.sc.skip()
	case "verified":
		x.ev.Verified = x.sc.peek() == 't'
		return x.sc.skip()
	default:
		return x.keyField(name)
	}
}

// traitsField reads one top-level member of a trait update.
func (x *extractor) traitsField(name string) bool {
	switch name {
	case "traits":
		x.traits = x.sc.rest()
	case "context":
		x.context = x.sc.rest()
	case "initial":
		x.initial = x.sc.rest()
	case "owner":
		x.owner = x.sc.rest()
	case "changedAfter":
		x.changedAfter = x.sc.rest()
	case "tooLarge":
		x.tooLarge = x.sc.peek() == 't'
	case "imported":
		x.imported = x.sc.peek() == 't'
	default:
		return x.keyField(name)
	}
	return x.sc.skip()
}

func (x *extractor) keyField(name string) bool {
	switch name {
	case "timestamp":
		x.badTimestamp = strings.IndexByte("{[tf", x.sc.peek()) >= 0
		return x.readID(&x.timestamp)
	case "userId":
		x.badUserID = strings.IndexByte("{[tf", x.sc.peek()) >= 0
		return x.readID(&x.ev.UserID)
	case "anonymousId":
		x.mayBeID(name)
		return x.readID(&x.ev.AnonymousID)
	case "previousId":
		x.mayBeID(name)
		return x.readID(&x.ev.PreviousID)
	case "origin":
		var origin string
		ok := x.readText(&origin)
		x.ev.Public = origin == OriginPublic
		return ok
	default:
		return x.sc.skip()
	}
}

// mayBeID records whether the next value has a valid type for an id.
func (x *extractor) mayBeID(name string) {
	switch x.sc.peek() {
	case '{', '[', 't', 'f':
		x.ev.noID = name
	default:
		if x.ev.noID == name { // the last duplicate member wins
			x.ev.noID = ""
		}
	}
}

// readID reads a string, or a number as its text.
func (x *extractor) readID(to *string) bool {
	if c := x.sc.peek(); c != '-' && c-'0' > 9 {
		return x.readText(to)
	}
	number, ok := x.sc.number()
	*to = numberText(number)
	return ok
}

// readText reads a value, and stores "" unless it is a string.
func (x *extractor) readText(to *string) bool {
	var ok bool
	if x.sc.peek() == '"' {
		*to, ok = x.sc.text()
		return ok
	}
	*to = ""
	var v value
	return x.sc.value(&v)
}

// top reads the value of properties, context or traits.
func (x *extractor) top(node *pathNode, which int) bool {
	if x.seen[which] {
		x.dropTop(node)
	}
	x.seen[which] = true
	return x.visit(node)
}

// visit reads the value at a node of the trie.
func (x *extractor) visit(n *pathNode) bool {
	first := x.sc.peek()
	composite := len(n.kids) > 0 && (first == '{' || (first == '[' && n.name != "")) // properties itself is never a list
	if !composite && n.slot < 0 {
		return x.sc.skip()
	}
	if n.slot >= 0 {
		from, depth := x.sc.i, x.sc.depth
		x.found = append(x.found, value{})
		v := &x.found[len(x.found)-1]
		if !x.sc.value(v) {
			return false
		}
		v.slot = n.slot
		if v.kind == missingValue {
			x.found = x.found[:len(x.found)-1]
		}
		if !composite {
			return true
		}
		x.sc.i, x.sc.depth = from, depth // scan it again for the paths below
	}
	if first == '[' {
		return x.rows(n)
	}
	return x.object(n)
}

// object reads an object some of whose members are wanted.
func (x *extractor) object(n *pathNode) bool {
	var seen uint64 // the first 64 children; later ones are always dropped first
	for ok := x.sc.open('}'); ok; ok = x.sc.more('}') {
		name, named := x.sc.name()
		if !named {
			return false
		}
		i := -1
		if n.lengths>>(len(name)%64)&1 == 1 {
			i = n.find(name)
			if i < 0 && n.flat != nil && !x.flatMember(n, name) {
				return false
			}
		}
		if i < 0 {
			if !x.sc.skip() {
				return false
			}
			continue
		}
		if i >= 64 || seen>>i&1 == 1 {
			x.drop(n.kids[i])
		}
		seen |= 1 << i
		if !x.visit(n.kids[i]) {
			return false
		}
	}
	return x.sc.err == nil
}

// flatMember extracts a member that is named like a whole dotted path. It rewinds, so that the caller can
// skip the member.
func (x *extractor) flatMember(n *pathNode, name string) bool {
	i := n.flat.find(name)
	if i < 0 {
		return true
	}
	flat := n.flat.kids[i]
	from, depth := x.sc.i, x.sc.depth
	x.drop(flat)
	x.flat = append(x.flat, flat)
	ok := x.visit(flat)
	x.sc.i, x.sc.depth = from, depth
	return ok
}

// dropTop discards the values found in properties, context or traits.
func (x *extractor) dropTop(n *pathNode) {
	x.drop(n)
	if n.flat != nil {
		x.drop(n.flat)
	}
}

// drop discards the values found at and below a node: the last of two duplicate members replaces the first
// entirely.
func (x *extractor) drop(n *pathNode) {
	kept := x.found[:0]
	for _, v := range x.found {
		if v.slot < n.first || v.slot >= n.end {
			kept = append(kept, v)
		}
	}
	x.found = kept
}

// finishKey sets the message's key: its userId, or else its anonymousId.
func (x *extractor) finishKey() bool {
	if x.badUserID {
		return x.reject(membership.ReasonNoKey, "userId is neither text nor a number")
	}
	key := cmp.Or(x.ev.UserID, x.ev.AnonymousID)
	if key == "" {
		return x.reject(membership.ReasonNoKey, "neither userId nor anonymousId")
	}
	if len(key) > userKeyMax {
		return x.reject(membership.ReasonNoKey, "a key of "+strconv.Itoa(len(key))+" bytes, at most "+strconv.Itoa(userKeyMax))
	}
	x.ev.Key = membership.UserKey(key)
	return true
}

func (x *extractor) finishCall() bool {
	x.ev.Untyped = !x.typed && x.eventName != ""
	if x.ev.Untyped {
		x.callName = "track"
	}
	switch x.callName {
	case "track":
		x.ev.Call, x.ev.Name = audience.Track, x.eventName
	case "page":
		x.ev.Call, x.ev.Name = audience.Page, x.viewName()
		if x.ev.Name == "" {
			x.ev.Name = x.pagePath()
		}
	case "screen":
		x.ev.Call, x.ev.Name = audience.Screen, x.viewName()
	case "identify":
		x.ev.Call = audience.Identify
	case "group":
		x.ev.Call = audience.GroupCall
	case "alias":
		x.ev.Call = audience.Alias
	case ImportType:
		return x.finishImport()
	case "":
		return x.reject(membership.ReasonUnknownType, "no type: expected "+audience.OneOf("", audience.CallTypes(), "or"))
	default:
		for _, word := range audience.CallTypes() {
			if strings.EqualFold(word, x.callName) {
				x.callName = word
				return x.finishCall()
			}
		}
		return x.reject(membership.ReasonUnknownType, "type "+strconv.Quote(audience.ClipWord(x.callName))+" is not one of "+audience.OneOf(x.callName, audience.CallTypes(), "and"))
	}
	return true
}

func (x *extractor) finishTimestamp() bool {
	x.ev.Timestamp = membership.Never
	if x.badTimestamp {
		return x.reject(membership.ReasonBadTimestamp, "timestamp is neither text nor a number")
	}
	if x.timestamp == "" {
		return true
	}
	ms, err := membership.ParseTime(x.timestamp)
	if err != nil {
		return x.reject(membership.ReasonBadTimestamp, "timestamp is "+err.Error())
	}
	x.ev.Timestamp = ms
	return true
}

// finishFlat lets a member named like a whole dotted path override the nested value at that path.
func (x *extractor) finishFlat() {
	for _, flat := range x.flat {
		at := slices.IndexFunc(x.found, func(v value) bool { return v.slot == flat.slot })
		if at < 0 { // the member, or its last duplicate, was null
			continue
		}
		v := x.found[at]
		v.slot = flat.path.slot
		x.found = slices.DeleteFunc(x.found, func(v value) bool { return v.slot == flat.slot || v.slot == flat.path.slot })
		x.found = append(x.found, v)
	}
}

// finishTraits sets the traits of an identify call: its own, or else those in its context.
func (x *extractor) finishTraits() {
	x.ev.Traits, x.ev.context = objectAt(x.traits), x.context
	if len(x.ev.Traits) > 0 {
		return
	}
	if traits := memberAt(x.context, "traits"); strings.HasPrefix(traits, "{") {
		x.ev.Traits = objectAt(traits)
		x.sc.i = len(x.sc.s) - len(traits)
		x.top(&x.paths.traits, 2)
	}
}

// finishSession takes the session's id from the extracted values.
func (x *extractor) finishSession() {
	for i := range x.found {
		if v := &x.found[i]; v.slot == x.paths.sessionID.slot && v.kind != boolValue {
			x.ev.SessionID, _ = v.asText()
		}
	}
}

// reject fails the message as a whole, without a byte offset.
func (x *extractor) reject(reason, detail string) bool {
	x.sc.err = &membership.Rejection{Reason: reason, Detail: detail}
	return false
}
