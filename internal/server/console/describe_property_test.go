package console

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// sampleAudiences is the number of audiences that a generated rule may name: a0, a1 and so on.
const sampleAudiences = 4

// predicate decides a rule for a user. Bit n of memberships is set for a member of audience n.
type predicate func(memberships int) bool

func memberOf(n int) predicate {
	return func(memberships int) bool { return memberships>>n&1 == 1 }
}

// matching requires that between least and most of the conditions hold.
func matching(least, most int, conditions []predicate) predicate {
	return func(memberships int) bool {
		n := 0
		for _, holds := range conditions {
			if holds(memberships) {
				n++
			}
		}
		return least <= n && n <= most
	}
}

// randomRule returns a condition as YAML, and its meaning.
func randomRule(r *rand.Rand, depth int) (string, predicate) {
	if depth == 0 || r.IntN(4) == 0 {
		n := r.IntN(sampleAudiences)
		return fmt.Sprintf("{audience: a%d}", n), memberOf(n)
	}
	n := 1 + r.IntN(3)
	texts, of := make([]string, n), make([]predicate, n)
	for i := range n {
		texts[i], of[i] = randomRule(r, depth-1)
	}
	list := "[" + strings.Join(texts, ", ") + "]"
	switch r.IntN(5) {
	case 0:
		return "{all: " + list + "}", matching(n, n, of)
	case 1:
		return "{any: " + list + "}", matching(1, n, of)
	case 2:
		return "{none: " + list + "}", matching(0, 0, of)
	case 3:
		return "{not: " + texts[0] + "}", matching(0, 0, of[:1])
	default:
		least := 1 + r.IntN(n)
		return fmt.Sprintf("{at_least: {n: %d, of: %s}}", least, list), matching(least, n, of)
	}
}

var conditionStart = regexp.MustCompile(
	`^(?:are in a(\d)|match (all|any|none|at least (\d)) of these conditions|do not match this condition)`)

// sentenceReader parses a rule's sentence as a person would: a colon covers all that follows it.
type sentenceReader struct {
	t    *testing.T
	rest string
}

func (r *sentenceReader) skip(prefix string) (found bool) {
	r.rest, found = strings.CutPrefix(r.rest, prefix)
	return found
}

func (r *sentenceReader) list() []predicate {
	of := []predicate{r.condition()}
	for r.skip(" and ") || r.skip(" or ") {
		of = append(of, r.condition())
	}
	return of
}

func (r *sentenceReader) condition() predicate {
	start := conditionStart.FindStringSubmatch(r.rest)
	if start == nil {
		r.t.Fatalf("got %q, want a condition", r.rest)
	}
	r.skip(start[0])
	if n, err := strconv.Atoi(start[1]); err == nil {
		return memberOf(n)
	}
	r.skip(": ")
	enclosed := r.skip(" (")
	of := r.list()
	if enclosed && !r.skip(")") {
		r.t.Fatalf("got %q, want a closing parenthesis", r.rest)
	}
	if least, err := strconv.Atoi(start[3]); err == nil {
		return matching(least, len(of), of)
	}
	switch start[2] {
	case "all":
		return matching(len(of), len(of), of)
	case "any":
		return matching(1, len(of), of)
	default:
		return matching(0, 0, of)
	}
}

func TestSummaryMeansTheSameAsItsRule(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		when, rule := randomRule(random, 3)
		sentence := summarizeRule(defined(t, when))
		reader := sentenceReader{t: t, rest: strings.TrimPrefix(sentence, "Users who ")}
		all := reader.list()
		if reader.rest != "" {
			t.Fatalf("%s: cannot read the end of %q: %q", when, sentence, reader.rest)
		}
		understood := matching(len(all), len(all), all)
		for memberships := range 1 << sampleAudiences {
			if got, want := understood(memberships), rule(memberships); got != want {
				t.Fatalf("%s\n%s\nwith memberships %04b: got %t, want %t", when, sentence, memberships, got, want)
			}
		}
	}
}
