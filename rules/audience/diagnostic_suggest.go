package audience

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// shortWordMax is the length up to which one different letter makes another word, as in and and any, or ge and gt.
const shortWordMax = 3

// NearestWord returns the candidate that word stands for, or "" if that is in doubt. It is the same word in another
// style, the keyword for a word of other rule languages, as all is for and, or the only candidate of which word is a
// typo. Similarity is not enough, because opposites such as excludes and includes are similar.
func NearestWord(word string, candidates []string) string {
	typed := spellingOf(word)
	var typos []string
	for _, c := range candidates {
		known := spellingOf(c)
		if typed.joined == known.joined {
			return c
		}
		if typed.isTypoOf(known) && (len(typos) == 0 || spellingOf(typos[0]).joined != known.joined) {
			typos = append(typos, c)
		}
	}
	keywords := keywordsFor(typed.joined)
	for _, keyword := range keywords {
		if slices.Contains(candidates, keyword) {
			return keyword
		}
	}
	if len(keywords) == 0 && len(typos) == 1 {
		return typos[0]
	}
	return ""
}

// keywordsFor returns the keywords that mean the same as a word, which is in lower case and has no separators.
// A word without an exact equivalent, such as like or xor, has none.
func keywordsFor(word string) []string {
	if op := operatorFor(word); op != "" {
		return []string{string(op)}
	}
	switch word {
	case "and", "&&", "allof", "every", "must":
		return []string{"all"}
	case "or", "||", "anyof", "either":
		return []string{"any"}
	case "nor", "noneof", "neither", "mustnot":
		return []string{"none"}
	case "minimum", "least":
		return []string{"gte", "min"}
	case "maximum", "most":
		return []string{"lte", "max"}
	case "average", "mean":
		return []string{"avg"}
	case "unique", "countdistinct":
		return []string{"distinct"}
	case "if", "condition", "conditions", "filter", "filters":
		return []string{"where", "when"}
	case "window", "timeframe":
		return []string{"within"}
	case "times":
		return []string{"count"}
	case "track", "eventname":
		return []string{"event"}
	case "ignorecase", "caseinsensitive":
		return []string{"ci"}
	case "props", "property", "propertys":
		return []string{"properties"}
	case "timezone":
		return []string{"tz"}
	case "monday", "tuesday", "tues", "wednesday", "thursday", "thur", "thurs", "friday", "saturday", "sunday":
		return []string{word[:3]}
	}
	return nil
}

// operatorFor is the part of [keywordsFor] that gives an operator.
func operatorFor(word string) Op {
	switch word {
	case "=", "==", "===", "is", "equal", "equals", "equalto":
		return OpEq
	case "!=", "!==", "<>", "ne", "isnot", "noteq", "notequal", "notequals", "notequalto", "doesnotequal":
		return OpNeq
	case ">", "above", "greater", "greaterthan", "morethan":
		return OpGt
	case ">=", "ge", "geq", "gteq", "min", "atleast", "greaterorequal", "greaterthanorequal", "greaterthanorequalto":
		return OpGte
	case "<", "below", "less", "lessthan", "fewerthan":
		return OpLt
	case "<=", "le", "leq", "lteq", "max", "atmost", "lessorequal", "lessthanorequal", "lessthanorequalto":
		return OpLte
	case "oneof", "isin", "isoneof":
		return OpIn
	case "nin", "notoneof", "isnotin":
		return OpNotIn
	case "doesnotcontain", "ncontains", "!contains":
		return OpNotContains
	case "prefix", "beginswith":
		return OpStartsWith
	case "suffix":
		return OpEndsWith
	case "regex", "regexp", "match", "=~":
		return OpMatches
	case "isset", "notnull", "isnotnull":
		return OpExists
	case "empty", "isempty", "isblank":
		return OpBlank
	case "olderthan":
		return OpMoreThanAgo
	case "elemmatch":
		return OpSome
	}
	return ""
}

// spelling is a name without its style: startsWith, starts_with and $starts-with are joined alike.
type spelling struct {
	words  []string // in lower case
	joined string
}

func spellingOf(name string) spelling {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool {
		return unicode.IsSpace(r) || r == '_' || r == '-' || r == '$'
	})
	return spelling{words: words, joined: strings.Join(words, "")}
}

// isTypoOf reports whether s differs from a known name by at most one slip in each word.
func (s spelling) isTypoOf(known spelling) bool {
	if len(s.joined) > 2*len(known.joined) || utf8.RuneCountInString(s.joined) <= shortWordMax {
		return false
	}
	if utf8.RuneCountInString(known.joined) <= shortWordMax {
		return s.joined == known.joined+"s"
	}
	if s.joined[1:] == known.joined && strings.ContainsAny(s.joined[:1], "!~ni") {
		return false // the prefix negates an operator, or makes it ignore case
	}
	return withinOneSlip(s.joined, known.joined) || slices.EqualFunc(s.words, known.words, withinOneSlip)
}

// withinOneSlip reports whether two words are equal but for one added, missing or wrong character, or two swapped
// neighbours. Another digit is no slip: Step 1 is not Step 2.
func withinOneSlip(first, second string) bool {
	a, b := []rune(first), []rune(second)
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	if slices.ContainsFunc(a, unicode.IsDigit) || slices.ContainsFunc(b, unicode.IsDigit) {
		return false
	}
	if len(a) == 2 && len(b) == 2 {
		return a[0] == b[1] && a[1] == b[0]
	}
	return len(a) <= 1 && len(b) <= 1
}
