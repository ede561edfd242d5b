package textlist

import (
	"encoding/json"
	"slices"
	"strings"
)

// Quoted is the column type for a list with quotes or brackets: "a","b" or {a,b} or [a, b] or ['a', 'b'].
// A mark counts only if it encloses a whole item or the whole list, so 12" pizza and [new] shoes stay as they are.
const Quoted = "list-quoted"

// member is an item of such a list.
type member struct {
	text   string
	quoted bool
}

func splitQuoted(text string) (items []string) {
	members, bracket := parseList(text)
	for _, m := range members {
		isNull := bracket == '{' && !m.quoted && m.text == "NULL" // of PostgreSQL
		if m.text != "" && !isNull {
			items = append(items, m.text)
		}
	}
	return items
}

// hasMarks reports whether a text is a list that only [Quoted] reads correctly.
func hasMarks(text string) bool {
	if !strings.ContainsAny(text, `"'[{`) {
		return false
	}
	members, bracket := parseList(text)
	for _, m := range members {
		isPair := strings.Contains(m.text, `':`) || strings.Contains(m.text, `":`)
		if isPair || (!m.quoted && strings.ContainsAny(m.text, ";|")) {
			return false
		}
	}
	if bracket != 0 {
		return text == "{}" || !json.Valid([]byte(text))
	}
	return slices.ContainsFunc(members, func(m member) bool { return m.quoted })
}

// parseList also returns the opening bracket that encloses the list, or 0.
func parseList(text string) (members []member, bracket byte) {
	text = strings.TrimSpace(text)
	for _, pair := range []string{"[]", "{}"} {
		if !strings.HasPrefix(text, pair[:1]) || !strings.HasSuffix(text, pair[1:]) {
			continue
		}
		if inner := parseMembers(text[1 : len(text)-1]); !closesEarly(inner, pair) {
			return inner, pair[0]
		}
	}
	return parseMembers(text), 0
}

// closesEarly reports whether the first bracket ends among the members, as in "[new] shoes, hats [sale]".
func closesEarly(members []member, pair string) bool {
	depth := 0
	for _, m := range members {
		if m.quoted {
			continue
		}
		for i := range len(m.text) {
			switch m.text[i] {
			case pair[0]:
				depth++
			case pair[1]:
				depth--
			}
			if depth < 0 {
				return true
			}
		}
	}
	return false
}

func parseMembers(text string) (members []member) {
	text = strings.TrimSpace(text)
	for text != "" {
		item, rest, quoted := cutQuoted(text)
		if !quoted {
			item, rest, _ = strings.Cut(text, ",")
		}
		members = append(members, member{text: strings.TrimSpace(item), quoted: quoted})
		text = strings.TrimSpace(rest)
	}
	return members
}

// cutQuoted cuts the first item from a text that is not empty, if quotes enclose that item.
func cutQuoted(text string) (item, rest string, ok bool) {
	quote := text[0]
	if quote != '"' && quote != '\'' {
		return "", "", false
	}
	var content []byte
	stray := false // the item has a quote that is not escaped
	for i := 1; i < len(text); i++ {
		b := text[i]
		mayEscape := (b == '\\' || b == quote) && i+1 < len(text)
		switch {
		case mayEscape && (text[i+1] == quote || text[i+1] == b):
			i++
		case b == quote:
			if after, ends := cutSeparator(text[i+1:], quote); ends {
				return string(content), after, true
			}
			stray = true
		case b == ',' && stray: // as in: "Best" seller, "new"
			return "", "", false
		}
		content = append(content, text[i])
	}
	return "", "", false
}

// cutSeparator reports whether the text after a quote ends the item, and returns the further items.
func cutSeparator(text string, quote byte) (rest string, ends bool) {
	text = strings.TrimSpace(text)
	if text == "" || text[0] == quote { // NumPy writes ['a' 'b']
		return text, true
	}
	return text[1:], strings.Contains(separators, text[:1])
}
