package audience

import (
	"fmt"
	"slices"

	"github.com/usher-audiences/usher/rules/membership"
)

// User tells known users from anonymous visitors. A key is known once a message has named it as its userId.
type User struct {
	Place
	Known bool
}

const (
	userKnown     = "known"
	userAnonymous = "anonymous"
)

func userKind() kind {
	return kind{
		words:    []describedWord{{"user", "known if a message has named the key as its userId; otherwise anonymous."}},
		examples: []string{"{user: known}", "{user: anonymous}"},
		read: func(p *parser, word parserField, m parserMapping) Condition {
			p.only(m, "a user condition", []string{"user"})
			value, _ := p.word(word.value, "value of user", userKnown, userAnonymous)
			return &User{Place: m.Place, Known: value == userKnown}
		},
		schema: func(word string) schema {
			return schemaMapping("", schema{word: schemaWord([]string{userKnown, userAnonymous})}, word)
		},
	}
}

// Label returns "user".
func (c *User) Label() string { return "user" }

// Needs returns "known" or "anonymous".
func (c *User) Needs() string {
	if c.Known {
		return userKnown
	}
	return userAnonymous
}

// Inner returns nil: a user condition is a leaf.
func (c *User) Inner() []Condition { return nil }

// Events returns nil: any message can make a key known.
func (c *User) Events() []*Match { return nil }

func (c *User) canonical(canonicalForm) string {
	return canonicalObject{{"user", canonicalText(c.Needs())}}.text()
}

// lint takes a key without history for a guest. A rule for all known users says so, and needs no everyone: true.
func (c *User) lint(*linter) analysis {
	return analysis{ever: either(), noHistory: always(!c.Known), noSession: either()}
}

// TestsUser reports whether the audience has a [User] condition, directly or through references. find returns
// another audience, or nil.
func (d *Definition) TestsUser(find func(membership.AudienceKey) *Definition) bool {
	found := false
	reached := []*Definition{d}
	for i := 0; i < len(reached); i++ {
		Walk(reached[i].When, func(c Condition) {
			switch c := c.(type) {
			case *User:
				found = true
			case *Membership:
				if other := find(c.Audience); other != nil && !slices.Contains(reached, other) {
					reached = append(reached, other)
				}
			}
		})
	}
	return found
}

// admitsEveryone warns about an audience that is true for a key without history.
func (l *linter) admitsEveryone(d *Definition) {
	who := "users without any history: every user"
	if d.TestsUser(func(key membership.AudienceKey) *Definition { return l.byKey[key] }) {
		who = "guests without any history: every guest"
	}
	l.report(d.When.At(), fmt.Sprintf("audience %q is true for %s enters with their first message", d.Audience, who),
		"if that is intended, add everyone: true; otherwise add a condition that requires an event or a trait")
}

// userIDPresence warns about a test for a trait or context value named userId, which means to ask whether the user
// is known. The id is a member of the call, which no path reaches.
func (l *linter) userIDPresence(what string, c *Comparison) {
	at := slices.IndexFunc(c.Operators, func(o Operator) bool { return o.Op.TestsPresence() })
	if c.Path != "userId" || at < 0 || l.current != "" {
		return
	}
	o := c.Operators[at]
	meant := User{Known: o.Operand == any(o.Op == OpExists)}
	matches := "everybody"
	if meant.Known {
		matches = "nobody"
	}
	l.reportLeniently(c.Place, fmt.Sprintf("a call's userId is not a %s: unless you also send it as one, this matches %s", what, matches),
		"write {user: "+meant.Needs()+"}")
}

// userInScope reports the user conditions of an entity's definition.
func (c *checkedSet) userInScope(d *Definition) {
	Walk(d.When, func(cond Condition) {
		if _, is := cond.(*User); is {
			c.report(cond.At(), fmt.Sprintf("user cannot be used in scope %s: an entity is neither known nor anonymous", d.Scope),
				"remove it; to skip anonymous owners, set users: known on the destination")
		}
	})
}
