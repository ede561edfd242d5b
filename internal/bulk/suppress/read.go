package suppress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/bulk/erasure"
	"github.com/usher-audiences/usher/internal/campaign"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/wire/address"
)

// badRowsMax is how many bad rows a Result lists.
const badRowsMax = 100

var errEmpty = errors.New("the address is empty")

// ReadRows reads a list of addresses, for which it supplies the check. The text of a good row is [address.Bare].
func ReadRows(ctx context.Context, list source.IDList, each func(source.ID) error) error {
	mayBeHeader := list.Column == ""
	list.Check = func(text string) error {
		if mayBeHeader && erasure.IsAddressHeader(text) {
			return source.ErrHeader
		}
		_, err := address.Normalize(address.Bare(text))
		return err
	}
	return list.Read(ctx, func(row source.ID) error {
		mayBeHeader = false
		switch {
		case row.Bad == nil:
			row.Text = address.Bare(row.Text)
		case errors.Is(row.Bad, source.ErrNoKey), errors.Is(row.Bad, subject.ErrNoKey):
			row.Bad = errEmpty
		}
		return each(row)
	})
}

// content is what a request names.
type content struct {
	Result
	times map[string]int64 // of the latest opt-out, by canonical address

	request *Request
	region  string
	now     time.Time
	warned  map[string]bool
	parsed  map[string]string // canonical addresses, by text
}

// place is where a request has an address, such as "row 3".
type place struct {
	noun   string
	number int
}

func (p place) String() string { return fmt.Sprintf("%s %d", p.noun, p.number) }

// read returns an error only if the request is unusable as a whole.
func (r *Request) read(ctx context.Context, region string, now time.Time) (*content, error) {
	if r.TimeColumn != "" && r.Column == "" {
		return nil, errors.New("a time column needs CSV: also name the column with the addresses")
	}
	c := &content{
		request: r, region: region, now: now,
		times: map[string]int64{}, warned: map[string]bool{}, parsed: map[string]string{},
	}
	if r.hasTimes() && !r.optsOut() {
		c.warn("the time is ignored, because only an opt-out has one: to opt out, name a consent")
	}
	for i, text := range r.Addresses {
		if err := c.add("address", source.ID{Row: i + 1, Text: text}); err != nil {
			return nil, err
		}
	}
	if r.Text != "" {
		list := source.IDList{Data: []byte(r.Text), Column: r.Column, TimeColumn: r.TimeColumn, Warn: c.warn}
		if err := ReadRows(ctx, list, func(row source.ID) error { return c.add("row", row) }); err != nil {
			return nil, err
		}
	}
	c.Addresses = len(c.times)
	switch {
	case c.Bad > 0 && (c.Addresses == 0 || r.Clear): // a doubtful file must not let messages through
		return nil, fmt.Errorf("%s: %s", c.BadRows[0].Place, c.BadRows[0].Problem)
	case c.Addresses == 0:
		return nil, errors.New("give 1 to 100,000 addresses, not 0")
	}
	return c, nil
}

// add takes a row, which messages call by a noun and its number.
func (c *content) add(noun string, row source.ID) error {
	at := place{noun, row.Row}
	var canonical string
	if row.Bad == nil {
		canonical, row.Bad = c.parse(at, row.Text)
	}
	switch {
	case errors.Is(row.Bad, source.ErrHeader):
		c.warn(fmt.Sprintf("%q is skipped as a header", row.Text))
	case row.Bad != nil:
		c.Bad++
		if len(c.BadRows) < badRowsMax {
			c.BadRows = append(c.BadRows, BadRow{Place: at.String(), Problem: row.Bad.Error()})
		}
	default:
		c.times[canonical] = max(c.times[canonical], c.timeOf(at, row))
	}
	if max(len(c.times), c.Bad) > AddressesMax {
		return errors.New("give at most 100,000 addresses")
	}
	return nil
}

// parse returns the canonical address of a text. Lists repeat their addresses, and a phone number is slow to parse.
func (c *content) parse(at place, text string) (string, error) {
	if canonical, found := c.parsed[text]; found {
		return canonical, nil
	}
	canonical, err := Canonical(text, c.region)
	if err != nil {
		return "", err
	}
	if len(c.parsed) < AddressesMax {
		c.parsed[text] = canonical
	}
	c.warnOnce(at, SpellingWarning(text, c.region))
	return canonical, nil
}

// SpellingWarning says how an address that [Canonical] accepts may be misread, or returns "".
func SpellingWarning(text, region string) string {
	text = address.Bare(text)
	switch {
	case strings.HasPrefix(text, "*@"):
		return "* is not a wildcard, so its domain still gets messages: list each address"
	case !strings.ContainsAny(text, "+@") && address.Canonical(text, region) == "":
		return "the number's first digits are taken for its country code: if they are not, add that with a plus sign"
	}
	return ""
}

func (c *content) timeOf(where place, row source.ID) int64 {
	if !c.request.hasTimes() || !c.request.optsOut() {
		return campaign.Undated
	}
	const remedy = ": write it like 2026-05-01T09:30:00Z, or as Unix time"
	at, doubt := campaign.OptOutTime(cmp.Or(row.Time, c.request.At), c.now)
	switch doubt {
	case campaign.TimeUnreadable:
		c.warnOnce(where, "the time is missing or unclear, so the opt-out counts from now"+remedy)
	case campaign.TimeInFuture:
		c.warnOnce(where, "the time is in the future, so the opt-out counts from now: check its zone")
	case campaign.TimeZoneUnclear:
		c.warnOnce(where, "the zone's abbreviation can mean several offsets, so the opt-out counts from the last instant that it can mean"+remedy)
	case campaign.TimeWithoutZone:
		c.warnOnce(where, "the time has no zone, so the opt-out counts from the last instant that it can mean"+remedy)
	}
	return at
}

// warnOnce names the first place with a problem, which may be empty.
func (c *content) warnOnce(at place, problem string) {
	if problem != "" && !c.warned[problem] {
		c.warned[problem] = true
		c.warn("in " + at.String() + " and any like it, " + problem)
	}
}

func (c *content) warn(message string) { c.Warnings = append(c.Warnings, message) }
