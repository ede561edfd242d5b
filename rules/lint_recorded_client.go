package rules

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/base/spelling"
	"github.com/usher-audiences/usher/rules/audience"
)

// A clientTable retains up to clientsMax clients, each with up to clientEntriesMax names and properties.
const clientsMax, clientEntriesMax = 64, 2000

// A client lacks a name if it would have sent expectedMin of them at the others' rate. Its own name for that must
// be within rateFactorMax of the rate.
const expectedMin, rateFactorMax = 5, 3

// clientTable counts what each client sends, to find one that has another name for an event or a property.
type clientTable struct {
	all []*recordedClient // in the order of their first events
}

// recordedClient is a version of a library, app and operating system.
type recordedClient struct {
	label   string
	product string     // the label without versions
	sent    sentCounts // by call, then by name, then by property
	entries int
	senders senders
}

// sentCounts is a tree of counts.
type sentCounts struct {
	count int
	below map[string]*sentCounts
}

func (s *sentCounts) at(path ...string) *sentCounts {
	for _, key := range path {
		s = s.below[key]
		if s == nil {
			return &sentCounts{}
		}
	}
	return s
}

func (t *clientTable) add(ev *Event, from origin) {
	if ev.Name == "" || spelling.IsURL(ev.Name) {
		return
	}
	var label, product []string
	context := memberAt(ev.body, "context")
	for _, part := range []string{"library", "app", "os"} {
		object := memberAt(context, part)
		name := textAt(memberAt(object, "name"))
		label, product = append(label, name, textAt(memberAt(object, "version"))), append(product, name)
	}
	shown := strings.Join(strings.Fields(strings.Join(label, " ")), " ")
	i := slices.IndexFunc(t.all, func(c *recordedClient) bool { return c.label == shown })
	if i < 0 {
		if len(t.all) == clientsMax || len(shown) > nameBytesMax {
			return
		}
		i = len(t.all)
		t.all = append(t.all, &recordedClient{label: strings.Clone(shown), product: strings.Join(product, " ")})
	}
	c := t.all[i]
	c.senders.add(from)
	name := c.count(c.count(&c.sent, audience.CallTypes()[ev.Call]), ev.Name)
	for _, property := range slices.Sorted(maps.Keys(objectAt(memberAt(ev.body, "properties")))) {
		c.count(name, property)
	}
}

func (c *recordedClient) count(in *sentCounts, key string) *sentCounts {
	if in.below[key] == nil {
		if c.entries == clientEntriesMax || len(key) > nameBytesMax {
			return &sentCounts{}
		}
		if in.below == nil {
			in.below = make(map[string]*sentCounts)
		}
		in.below[strings.Clone(key)] = &sentCounts{}
		c.entries++
	}
	in.below[key].count++
	return in.below[key]
}

// resembles reports whether a quarter of its events have names that the other sends too. A server's do not.
func (c *recordedClient) resembles(other *recordedClient) bool {
	shared, all := 0, 0
	for call, names := range c.sent.below { // sums; their order does not matter
		all += names.count
		for name, sent := range names.below { // as above
			if other.sent.at(call, name).count > 0 {
				shared += sent.count
			}
		}
	}
	return 4*shared >= all
}

// ownName is a client's own name for an event or a property.
type ownName struct {
	client          *recordedClient
	name            string
	count, expected int
}

// ownName returns the most frequent stand-in for a name or property, which is below parent in the clients' counts.
// It leaves out those that are already read. The count is 0 if there is none.
func (t *clientTable) ownName(parent []string, wanted string, read func(string) bool) (found ownName) {
	var usual []*recordedClient
	sent, among := 0, 0
	for _, c := range t.all {
		if in := c.sent.at(parent...); in.at(wanted).count > 0 {
			usual = append(usual, c)
			sent, among = sent+in.at(wanted).count, among+in.count
		}
	}
	for _, c := range t.all {
		in := c.sent.at(parent...)
		expected := in.count * sent / max(among, 1)
		if expected < expectedMin || in.at(wanted).count > 0 || c.entries == clientEntriesMax {
			continue
		}
		best, bestScore := "", 0
		for _, name := range slices.Sorted(maps.Keys(in.below)) {
			count := in.at(name).count
			sendsToo := func(other *recordedClient) bool { return other.sent.at(parent...).at(name).count > 0 }
			if count*rateFactorMax < expected || count > expected*rateFactorMax || slices.ContainsFunc(usual, sendsToo) {
				continue
			}
			score := 0
			for _, other := range usual {
				score = max(score, c.likeness(other, parent, name, wanted))
			}
			if score > bestScore {
				best, bestScore = name, score
			} else if score == bestScore {
				best = "" // neither is more likely
			}
		}
		if count := in.at(best).count; best != "" && !read(best) && count > found.count {
			found = ownName{client: c, name: best, count: count, expected: expected}
		}
	}
	return found
}

// likeness scores the evidence that its name means another client's wanted one. It is 0 if that is too little, as
// for an event that only an app has, and another that only the site has.
func (c *recordedClient) likeness(other *recordedClient, parent []string, name, wanted string) int {
	own, usual := c.sent.at(parent...).at(name).below, other.sent.at(parent...).at(wanted).below
	shared := 0
	for property := range own { // a sum; its order does not matter
		if usual[property] != nil {
			shared++
		}
	}
	words, wantedWords := pathWords(name), pathWords(wanted)
	differs := 3*shared < 2*(len(own)+len(usual)-shared)
	if differs || len(words) == 0 || len(wantedWords) == 0 {
		return 0
	}
	lacksWord := slices.ContainsFunc(wantedWords, func(word string) bool { return !slices.Contains(words, word) })
	isProperty, isVersion := len(parent) > 1, c.product == other.product
	score := 0
	switch {
	case !lacksWord:
		score = 3
	case words[0] == wantedWords[0] && (isProperty || isVersion || shared >= 3):
		score = 2
	case isVersion && (isProperty || shared >= 2):
		score = 1
	}
	if score == 0 || !c.resembles(other) {
		return 0
	}
	return score
}

// findings reports the names and properties of a filter for which some client has its own.
func (t *clientTable) findings(f *senderFilter, label string, ignoreStrays bool) (ds audience.Diagnostics) {
	note := func(own ownName, wanted, advice string) {
		if own.count == 0 || (ignoreStrays && own.client.senders.few()) {
			return
		}
		message := fmt.Sprintf("%s may miss %d events, because the client %s sends %s and never %s (about %d expected): %s",
			label, own.count, quoted(clipShown(own.client.label)), quoted(clipShown(own.name)), quoted(clipShown(wanted)), own.expected, advice)
		ds = append(ds, audience.Diagnostic{Place: f.match.Place, Note: true, Message: message})
	}
	readsName := func(name string) bool {
		return f.spells(spelledTextOf(name)) || f.tellsApart(name)
	}
	readsProperty := func(property string) bool {
		return slices.ContainsFunc(f.siblings, func(other *filterReading) bool {
			return slices.ContainsFunc(other.match.Where, func(w audience.Comparison) bool { return w.Path == property })
		})
	}
	call := audience.CallTypes()[f.match.Call]
	for _, name := range f.match.Names {
		note(t.ownName([]string{call}, name, readsName), name, "if they mean the same, list both names")
		for _, property := range f.properties {
			own := t.ownName([]string{call, name}, property, readsProperty)
			note(own, property, "if they mean the same, read both, with any or a formula, or fix the sender")
		}
	}
	return ds
}
