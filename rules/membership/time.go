package membership

import (
	"strconv"
	"strings"
	"time"
)

// ParseDate parses a date in a definition, trait or property. It accepts the forms of [ParseTime] at full
// precision, a bare date (midnight UTC), and Unix time from 1900 to 2001. The result is in UTC.
func ParseDate(s string) (at time.Time, ok bool) {
	if len(s) <= len(wireTime) { // no more than milliseconds
		if ms, ok := plainInstant(s); ok {
			return time.UnixMilli(ms).UTC(), true
		}
	}
	if len(s) == len(time.DateOnly) && s[4] == '-' {
		s += "T00:00:00Z"
	} else if at, ok = parseUnixDate(s); ok {
		return at, true
	} else if at, ok = parseEarlyUnixDate(s); ok {
		return at, true
	}
	at, ok = parseInstant(completeInstant(s))
	return at.UTC(), ok
}

// parseUnixDate is parseUnixTime to the nanosecond.
func parseUnixDate(s string) (at time.Time, ok bool) {
	ms, ok := parseUnixTime(s)
	if !ok {
		return time.Time{}, false
	}
	whole, finer, _ := strings.Cut(s, ".")
	if len(whole) == len("1767225600") {
		finer = finer[min(len(finer), 3):] // the others are in ms
	}
	ns, _ := strconv.ParseInt((finer + "000000")[:6], 10, 64)
	return time.UnixMilli(ms).Add(time.Duration(ns)).UTC(), true
}

// parseEarlyUnixDate reads a whole number as Unix time before September 2001, as birthdays have
// it: up to ten digits are seconds, and more are milliseconds. Near 1970 a number is more often a
// placeholder, a year or a day such as 19900105, so there it must be a full or half hour.
func parseEarlyUnixDate(s string) (at time.Time, ok bool) {
	const (
		year1900 = -2_208_988_800_000
		year2001 = 1e12
		months   = 1e10 // 116 days
		years    = 1e11 // a little over three years
		halfHour = 30 * 60 * 1000
	)
	whole, fraction, dotted := strings.Cut(s, ".")
	digits := strings.TrimPrefix(whole, "-")
	if len(digits) < 8 || len(digits) > 13 || digits[0] == '0' || strings.Trim(digits, "0123456789") != "" {
		return time.Time{}, false
	}
	if dotted && (fraction == "" || strings.Trim(fraction, "0") != "") {
		return time.Time{}, false
	}
	ms, err := strconv.ParseInt(whole, 10, 64)
	if len(digits) <= 10 {
		ms *= 1000
	}
	distance := max(ms, -ms)
	// Of days written without separators, only those that end in the year 2000 can be a half hour.
	day := len(whole) == 8 && whole[4:] == "2000" && whole[:2] <= "31" && whole[2:4] <= "31"
	if err != nil || ms < year1900 || ms >= year2001 || distance < months {
		return time.Time{}, false
	}
	if distance < years && (ms%halfHour != 0 || day) {
		return time.Time{}, false
	}
	return time.UnixMilli(ms).UTC(), true
}

// plainInstant is the fast path for the usual form of RFC 3339: UTC, from 1970 on, with up to nine fractional
// digits. It returns Unix milliseconds, truncated, and leaves other forms to package time.
func plainInstant(s string) (ms int64, ok bool) {
	n := len(s) - 1
	if n < len("2006-01-02T15:04:05") || n > len("2006-01-02T15:04:05.000000000") || s[n] != 'Z' ||
		s[4] != '-' || s[7] != '-' || s[10] != 'T' || s[13] != ':' || s[16] != ':' {
		return 0, false
	}
	year := twoDigits(s, 0)*100 + twoDigits(s, 2)
	month := twoDigits(s, 5)
	day := twoDigits(s, 8)
	hour := twoDigits(s, 11)
	minute := twoDigits(s, 14)
	second := twoDigits(s, 17)
	valid := year >= 1970 && year <= 9999 && month >= 1 && month <= 12 && day >= 1 && day <= monthDays(year, month) &&
		hour >= 0 && hour < 24 && minute >= 0 && minute < 60 && second >= 0 && second < 60
	if !valid {
		return 0, false
	}
	ms = ((int64(daysFrom1970(year, month, day))*24+int64(hour))*60+int64(minute))*60_000 + int64(second)*1000
	if n == 19 {
		return ms, true
	}
	part, ok := milliseconds(s[19:n])
	return ms + part, ok
}

// noDigits is the result of twoDigits for non-digits. It makes any sum negative.
const noDigits = -1 << 20

func twoDigits(s string, at int) int {
	high, low := s[at]-'0', s[at+1]-'0'
	if high > 9 || low > 9 {
		return noDigits
	}
	return int(high)*10 + int(low)
}

// milliseconds reads a point and at least one digit.
func milliseconds(s string) (ms int64, ok bool) {
	for i := 1; i < max(len(s), 4); i++ {
		digit := byte(0)
		if i < len(s) {
			digit = s[i] - '0'
		}
		if digit > 9 {
			return 0, false
		}
		if i < 4 {
			ms = ms*10 + int64(digit)
		}
	}
	return ms, s[0] == '.' && len(s) > 1
}

func monthDays(year, month int) int {
	if month == 2 && year%4 == 0 && (year%100 != 0 || year%400 == 0) {
		return 29
	}
	return int([...]uint8{31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31}[month-1])
}

// daysFrom1970 counts years from March on, so that the leap day is a year's
// last: 153 days in every five months, 146,097 in four centuries, and 719,468
// from the year 0 to 1970.
func daysFrom1970(year, month, day int) int {
	if month <= 2 {
		year, month = year-1, month+12
	}
	return 365*year + year/4 - year/100 + year/400 + (153*(month-3)+2)/5 + day - 1 - 719_468
}

// parseUnixTime parses Unix time from 2001 to 2286: ten digits are seconds, and thirteen are milliseconds.
func parseUnixTime(s string) (ms int64, ok bool) {
	whole, fraction, _ := strings.Cut(s, ".")
	if strings.Trim(fraction, "0123456789") != "" {
		return 0, false
	}
	switch len(whole) {
	case 10:
		whole += (fraction + "000")[:3]
	case 13:
	default:
		return 0, false
	}
	n, err := strconv.ParseUint(whole, 10, 63)
	return int64(n), err == nil
}

// completeInstant converts a looser timestamp to RFC 3339, by filling in the implied seconds and offset.
func completeInstant(s string) string {
	if len(s) < len("2006-01-02T15:04") || strings.IndexByte("Tt ", s[10]) < 0 {
		return s
	}
	clock, zone := strings.TrimSuffix(s[11:], " UTC"), "Z"
	if i := strings.LastIndexAny(clock, "+-Zz"); i >= 0 {
		clock, zone = strings.TrimSuffix(clock[:i], " "), clock[i:]
	}
	if len(clock) == len("15:04") {
		clock += ":00"
	}
	switch len(zone) {
	case len("+00"):
		zone += ":00"
	case len("+0000"):
		zone = zone[:3] + ":" + zone[3:]
	}
	return s[:10] + "T" + clock + zone
}

// TimeMax is the last millisecond of the year 9999.
const TimeMax = 253402300799999

// parseInstant parses RFC 3339 strictly. [time.Parse] also accepts a one-digit hour, a comma before the
// fraction and an offset of a day, but rejects a leap second. As in Unix time, a leap second equals the
// second after it.
func parseInstant(s string) (time.Time, bool) {
	s = strings.ToUpper(s)
	if len(s) < len("2026-01-01T00:00:00Z") || s[10] != 'T' || s[13] != ':' || strings.Contains(s, ",") {
		return time.Time{}, false
	}
	if zone := s[len(s)-len("+00:00"):]; s[len(s)-1] != 'Z' && (zone[1:3] > "23" || zone[4:] > "59") {
		return time.Time{}, false
	}
	leap := s[17:19] == "60"
	if leap {
		s = s[:17] + "59" + s[19:]
	}
	t, err := time.Parse(time.RFC3339Nano, s)
	if leap {
		t = t.Add(time.Second)
		return t, err == nil && t.Unix()%(24*60*60) == 0
	}
	return t, err == nil
}
