package membership

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// PlaceholdersMax is the maximum number of ids in a list of placeholders.
const PlaceholdersMax = 64

// placeholderBytesMax is the maximum length of a user key.
const placeholderBytesMax = 256

// Placeholders is a list of ids that programs send when they have no id, such as
// "undefined". Taken as keys, they would merge strangers into one user.
//
// Ids match regardless of ASCII case and surrounding white space, so the entry ""
// stands for every id that is only white space. The zero value is the default
// list. A Placeholders is immutable.
type Placeholders struct {
	custom *[]string // normalized and sorted; nil for the default list
}

// defaultPlaceholders is normalized and sorted.
func defaultPlaceholders() [10]string {
	return [...]string{
		"", "(null)", "00000000-0000-0000-0000-000000000000", "00000000000000000000000000000000",
		"<nil>", "[object object]", "anonymous", "none", "null", "undefined",
	}
}

// NewPlaceholders returns the list of exactly these ids. Without any, no id is a
// placeholder. It fails for more than [PlaceholdersMax] ids, and for one that is
// longer than a key or is not UTF-8.
func NewPlaceholders(ids ...string) (Placeholders, error) {
	list := make([]string, len(ids))
	for i, id := range ids {
		if len(id) > placeholderBytesMax || !utf8.ValidString(id) {
			return Placeholders{}, fmt.Errorf("placeholder id %.40q: expected at most %d bytes of UTF-8", id, placeholderBytesMax)
		}
		list[i] = strings.Map(lowerASCII, strings.TrimSpace(id))
	}
	slices.Sort(list)
	list = slices.Compact(list)
	if len(list) > PlaceholdersMax {
		return Placeholders{}, fmt.Errorf("%d placeholder ids: the limit is %d", len(list), PlaceholdersMax)
	}
	if defaults := defaultPlaceholders(); slices.Equal(list, defaults[:]) {
		return Placeholders{}, nil
	}
	return Placeholders{custom: &list}, nil
}

// IsDefault reports whether p is the default list.
func (p Placeholders) IsDefault() bool { return p.custom == nil }

// IDs returns the entries in lower case, sorted. The result is never nil.
func (p Placeholders) IDs() []string {
	if p.custom == nil {
		defaults := defaultPlaceholders()
		return defaults[:]
	}
	return append([]string{}, *p.custom...)
}

// Has reports whether id is a placeholder. The empty id is missing, not a
// placeholder.
func (p Placeholders) Has(id string) bool {
	if id == "" {
		return false
	}
	id = strings.TrimSpace(id)
	if p.custom != nil {
		return containsFolded(*p.custom, id)
	}
	defaults := defaultPlaceholders()
	return containsFolded(defaults[:], id)
}

func containsFolded(entries []string, id string) bool {
	for _, entry := range entries {
		if len(entry) != len(id) {
			continue
		}
		i := 0
		for i < len(id) && lowerASCII(rune(id[i])) == rune(entry[i]) {
			i++
		}
		if i == len(id) {
			return true
		}
	}
	return false
}

func lowerASCII(r rune) rune {
	if 'A' <= r && r <= 'Z' {
		return r + 'a' - 'A'
	}
	return r
}
