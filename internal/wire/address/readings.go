package address

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/nyaruka/phonenumbers"
)

// Vendors accept and report more spellings than [Canonical] does. No user's step reads them, so this file is not
// part of the evaluation.

var (
	withName     = regexp.MustCompile(`^[^<>@]*<([^<>]+)>$`)
	withScheme   = regexp.MustCompile(`(?i)^(?:whatsapp|sms):(.+)$`)
	numberInText = regexp.MustCompile(`(?:\+[ (]*)?\b\d[\d\p{Zs}\p{Pd}().]{3,}\d\b`)
	// Many national numbers of ten digits are also valid with a plus sign, as a stranger's.
	withoutPlus = regexp.MustCompile(`^[1-9]\d{10,14}$`)
)

// Bare returns the address of "Name <address>" or "whatsapp:address", and any other text as it is.
func Bare(text string) string {
	if !strings.ContainsAny(text, "<:") {
		return text
	}
	for _, wrapper := range []*regexp.Regexp{withName, withScheme} {
		if parts := wrapper.FindStringSubmatch(strings.TrimSpace(text)); parts != nil {
			return parts[1]
		}
	}
	return text
}

// Reported returns the one [Canonical] address that a vendor's report names, or "".
func Reported(text, region string) string {
	text = strings.TrimSpace(Bare(text))
	if canonical := Canonical(text, region); canonical != "" {
		return canonical
	}
	if normal := Of(text); strings.HasPrefix(normal, "+") {
		return E164(international(normal), "")
	}
	if !withoutPlus.MatchString(text) {
		return ""
	}
	if number := parse(international(text), ""); number != nil && phonenumbers.IsValidNumber(number) {
		return phonenumbers.Format(number, phonenumbers.E164)
	}
	return ""
}

// international returns a normalized number as if it began with its country code.
func international(normal string) string {
	digits := strings.TrimPrefix(strings.TrimPrefix(normal, "+"), "00")
	// WhatsApp keeps the 1 that Mexico has dropped from its mobile numbers.
	if national, found := strings.CutPrefix(digits, "521"); found && len(national) == 10 {
		return "+52" + national
	}
	return "+" + digits
}

// Readings returns every [Canonical] address that a receiver may take a value for, sorted. It reads a number
// without a plus sign both with one and in each region.
func Readings(value any, regions ...string) (all []string) {
	for _, text := range texts(value) {
		all = append(all, textReadings(text, regions)...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// NeedsRegion reports whether the [Readings] of a value may depend on a region.
func NeedsRegion(value any) bool {
	return slices.ContainsFunc(texts(value), func(text string) bool {
		if normal := Of(text); normal != "" {
			return Canonical(normal, "") == ""
		}
		return numberInText.MatchString(text)
	})
}

// texts returns the strings and whole numbers in a value, at any depth.
func texts(value any) (all []string) {
	switch value := value.(type) {
	case string:
		return []string{value}
	case []any:
		for _, item := range value {
			all = append(all, texts(item)...)
		}
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			all = append(all, texts(value[name])...)
		}
	default:
		return []string{Of(value)}
	}
	return all
}

// textReadings divides only what is no address as a whole: a part of a number may be a stranger's number.
func textReadings(text string, regions []string) []string {
	if strings.HasPrefix(strings.ToLower(text), "mailto:") {
		text, _, _ = strings.Cut(text, "?")
	}
	all := wholeReadings(text, regions)
	if len(all) > 0 {
		return all
	}
	endsWord := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,;:|/<>()[]"`, r) }
	for word := range strings.FieldsFuncSeq(text, endsWord) {
		if IsEmail(word) {
			all = append(all, wholeReadings(strings.Trim(word, "'."), nil)...)
		}
	}
	for _, number := range numberInText.FindAllString(text, -1) {
		if whole := wholeReadings(number, regions); len(whole) > 0 {
			all = append(all, whole...)
			continue
		}
		for word := range strings.FieldsSeq(number) {
			all = append(all, wholeReadings(word, regions)...)
		}
	}
	return all
}

func wholeReadings(text string, regions []string) []string {
	normal := Of(text)
	switch {
	case normal == "":
		return nil
	case IsEmail(normal):
		return []string{normal}
	}
	all := []string{E164(international(normal), "")}
	for _, region := range regions {
		all = append(all, E164(normal, region))
	}
	return slices.DeleteFunc(all, func(reading string) bool { return reading == "" })
}
