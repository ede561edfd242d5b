package useragent

import (
	"cmp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"
)

// spellingsMax bounds the literals into which a part of a pattern is expanded. It is less than the ten digits.
const spellingsMax = 8

// input is a user agent that is prepared for many searches.
type input struct {
	text   string
	folded string
	pairs  [256][4]uint64 // a bit for each pair of adjacent bytes in folded
}

func newInput(text string) *input {
	in := &input{text: text, folded: fold(text)}
	for i := 1; i < len(in.folded); i++ {
		first, second := in.folded[i-1], in.folded[i]
		in.pairs[first][second/64] |= 1 << (second % 64)
	}
	return in
}

// contains searches for a folded literal. Most are ruled out by their first bytes.
func (in *input) contains(literal string) bool {
	for i := 1; i < len(literal); i++ {
		first, second := literal[i-1], literal[i]
		if in.pairs[first][second/64]&(1<<(second%64)) == 0 {
			return false
		}
	}
	return strings.Contains(in.folded, literal)
}

// fold gives one spelling to the letters that a case-insensitive pattern treats as equal, such as k, K and the
// Kelvin sign.
func fold(text string) string {
	return strings.Map(func(r rune) rune {
		least := r
		for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
			least = min(least, other)
		}
		return least
	}, text)
}

// requirement is the literal text without which a pattern cannot match. At most one field is set. Every input
// meets the zero value.
type requirement struct {
	literal      string // folded
	allOf, anyOf []requirement
}

func (r *requirement) metBy(in *input) bool {
	if r.literal != "" {
		return in.contains(r.literal)
	}
	for i := range r.allOf {
		if !r.allOf[i].metBy(in) {
			return false
		}
	}
	for i := range r.anyOf {
		if r.anyOf[i].metBy(in) {
			return true
		}
	}
	return len(r.anyOf) == 0
}

// length returns how long a literal every input that meets r must have. A longer one is rarer.
func (r *requirement) length() int {
	length := len(r.literal)
	for i := range r.allOf {
		length = max(length, r.allOf[i].length())
	}
	for i := range r.anyOf {
		if n := r.anyOf[i].length(); i == 0 || n < length {
			length = n
		}
	}
	return length
}

// require returns the requirement of a match of re that directly follows one of the prefixes. They restore the
// words that the parser splits when it turns "bing|baidu" into "b(?:ing|aidu)".
func require(prefixes []string, re *syntax.Regexp) requirement {
	if whole := join(prefixes, spellings(re)); whole != nil {
		return anyLiteral(whole)
	}
	switch re.Op {
	case syntax.OpCapture, syntax.OpPlus:
		return require(prefixes, re.Sub[0])
	case syntax.OpRepeat:
		if re.Min > 0 {
			return require(prefixes, re.Sub[0])
		}
	case syntax.OpAlternate:
		var r requirement
		for _, branch := range re.Sub {
			r.anyOf = append(r.anyOf, require(prefixes, branch))
		}
		return r
	case syntax.OpConcat:
		return requireSequence(prefixes, re.Sub)
	}
	return anyLiteral(prefixes)
}

func requireSequence(prefixes []string, parts []*syntax.Regexp) requirement {
	var all []requirement
	for _, part := range parts {
		if longer := join(prefixes, spellings(part)); longer != nil {
			prefixes = longer
			continue
		}
		all = append(all, require(prefixes, part))
		prefixes = []string{""}
	}
	all = append(all, anyLiteral(prefixes))
	all = slices.DeleteFunc(all, func(r requirement) bool { return r.length() == 0 })
	if len(all) == 1 {
		return all[0]
	}
	slices.SortStableFunc(all, func(a, b requirement) int { return cmp.Compare(b.length(), a.length()) })
	return requirement{allOf: all}
}

func anyLiteral(literals []string) requirement {
	if len(literals) == 1 {
		return requirement{literal: literals[0]}
	}
	var r requirement
	for _, literal := range literals {
		r.anyOf = append(r.anyOf, requirement{literal: literal})
	}
	return r
}

// spellings returns all folded texts that re can match, or nil if it does not list them.
func spellings(re *syntax.Regexp) []string {
	var all []string
	switch re.Op {
	case syntax.OpEmptyMatch:
		return []string{""}
	case syntax.OpLiteral:
		return []string{fold(string(re.Rune))}
	case syntax.OpCapture:
		return spellings(re.Sub[0])
	case syntax.OpCharClass:
		for bounds := range slices.Chunk(re.Rune, 2) {
			if bounds[1]-bounds[0] >= spellingsMax {
				return nil
			}
			for r := bounds[0]; r <= bounds[1]; r++ {
				all = append(all, fold(string(r)))
			}
		}
	case syntax.OpConcat:
		all = []string{""}
		for _, part := range re.Sub {
			all = join(all, spellings(part))
		}
	case syntax.OpQuest, syntax.OpAlternate:
		if re.Op == syntax.OpQuest {
			all = []string{""}
		}
		for _, branch := range re.Sub {
			more := spellings(branch)
			if more == nil {
				return nil
			}
			all = append(all, more...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// join returns each head followed by each tail. It returns nil if either is nil, or if those are too many.
func join(heads, tails []string) []string {
	if len(heads)*len(tails) > spellingsMax {
		return nil
	}
	var all []string
	for _, head := range heads {
		for _, tail := range tails {
			all = append(all, head+tail)
		}
	}
	return all
}
