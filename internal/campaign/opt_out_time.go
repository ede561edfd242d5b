package campaign

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Vendors write times as mail and HTTP headers, programming languages and spreadsheets do. This file reads those in
// which the year has four digits, and the day cannot be taken for the month. [time.Parse] does not serve: it reads an
// abbreviation that the machine's zone does not have, such as PST, as UTC.

const (
	weekdayPart = `^(?:(?P<weekday>(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*)\.?,? )?`
	dayPart     = `(?P<day>\d\d?)(?:st|nd|rd|th|\.)?`
	monthPart   = `(?P<month>[a-z]{3,9})\.?`
	yearPart    = `(?P<year>\d{4})`
	clockPart   = `(?P<hour>\d\d?):(?P<minute>\d\d)(?P<seconds>:\d\d(?:[.,]\d+)?)?(?: ?(?P<half>[ap])\.?m\b\.?)?`
	// An offset may be followed by its zone's name, which adds nothing.
	zonePart = `(?: ?(?:(?:gmt|utc)?(?P<sign>[+-])(?P<hours>\d\d?)(?::?(?P<minutes>\d\d))?(?: [a-z]{2,5}| \(.*\))?|(?P<zone>[a-z]{1,5})))?`
	timePart = `(?:(?:t|,? |,? at )` + clockPart + zonePart + `)?$`
)

var writtenTimes = []*regexp.Regexp{
	regexp.MustCompile(weekdayPart + yearPart + `[-/.](?P<month>\d\d?)[-/.](?P<day>\d\d?)` + timePart),
	regexp.MustCompile(weekdayPart + dayPart + `[ /-]` + monthPart + `,?[ /-]` + yearPart + timePart),
	regexp.MustCompile(weekdayPart + monthPart + ` ` + dayPart + `,? ` + yearPart + timePart),
	regexp.MustCompile(weekdayPart + monthPart + ` ` + dayPart + ` ` + clockPart + zonePart + ` ` + yearPart + `$`), // as date(1) prints it
}

// writtenTime holds the parts of a time, by the names in [writtenTimes].
type writtenTime map[string]string

// standardTime rewrites a time as RFC 3339, with only the parts that it has. It leaves out a zone's abbreviation
// other than UTC's, and reports that: even EST and CST have several meanings. Any other text is only trimmed.
func standardTime(text string) (standard string, unclearZone bool) {
	w := splitTime(strings.ToLower(strings.Join(strings.Fields(text), " ")))
	date, ok := w.date()
	if !ok {
		return strings.TrimSpace(text), false
	}
	if w["hour"] == "" {
		return date, false
	}
	clock, ok := w.clock()
	if !ok {
		return "", false
	}
	zone := w.zone()
	return date + "T" + clock + zone, zone == "" && w["zone"] != ""
}

// splitTime returns nil if the text has none of the forms.
func splitTime(text string) writtenTime {
	for _, form := range writtenTimes {
		if match := form.FindStringSubmatch(text); match != nil {
			w := make(writtenTime)
			for i, name := range form.SubexpNames() {
				w[name] = match[i]
			}
			return w
		}
	}
	return nil
}

// number returns a numeric part, or 0.
func (w writtenTime) number(name string) int {
	n, _ := strconv.Atoi(w[name])
	return n
}

// date returns false if the day does not exist, or has another weekday.
func (w writtenTime) date() (string, bool) {
	month := time.Month(w.number("month"))
	for m := time.January; m <= time.December; m++ {
		if w["month"] != "" && strings.HasPrefix(strings.ToLower(m.String()), w["month"]) {
			month = m
		}
	}
	day := time.Date(w.number("year"), month, w.number("day"), 0, 0, 0, 0, time.UTC)
	exists := day.Month() == month && day.Day() == w.number("day")
	return day.Format(time.DateOnly), exists && strings.HasPrefix(strings.ToLower(day.Weekday().String()), w["weekday"])
}

func (w writtenTime) clock() (string, bool) {
	hour := w.number("hour")
	if w["half"] != "" {
		if hour > 12 {
			return "", false
		}
		hour %= 12
	}
	if w["half"] == "p" {
		hour += 12
	}
	return fmt.Sprintf("%02d:%s%s", hour, w["minute"], strings.Replace(w["seconds"], ",", ".", 1)), true
}

// zone returns the offset, or "" if it is not certain.
func (w writtenTime) zone() string {
	switch {
	case w["sign"] != "":
		return fmt.Sprintf("%s%02d:%s", w["sign"], w.number("hours"), cmp.Or(w["minutes"], "00"))
	case slices.Contains([]string{"z", "ut", "utc", "gmt"}, w["zone"]):
		return "Z"
	}
	return ""
}
