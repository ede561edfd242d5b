package syncs

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/base/wallclock"
	"github.com/usher-audiences/usher/rules/audience"
)

// Schedule returns when the next run is due after one has ended.
type Schedule func(ended time.Time) time.Time

// Repeat calls run on the schedule until ctx ends.
func (next Schedule) Repeat(ctx context.Context, run func()) error {
	for retry.Sleep(ctx, time.Until(next(time.Now()))) == nil {
		run()
	}
	return ctx.Err()
}

// ParseSchedule reads a duration or a cron expression. It returns nil for an empty text.
func ParseSchedule(text string) (Schedule, error) {
	if text == "" {
		return nil, nil
	}
	pause, err := time.ParseDuration(text)
	if days, other := audience.ParseDuration(text); err != nil && other == nil {
		pause, err = time.Duration(days)*time.Millisecond, nil
	}
	if err == nil {
		if pause <= 0 {
			return nil, fmt.Errorf("every %q: the interval must be positive", text)
		}
		return func(ended time.Time) time.Time { return ended.Add(pause) }, nil
	}
	fields := strings.Fields(text)
	if len(fields) >= 5 {
		fields[len(fields)-1] = sundayAsZero(fields[len(fields)-1])
	}
	times, err := cron.ParseStandard(strings.Join(fields, " ") + padding(fields))
	if err != nil {
		return nil, fmt.Errorf("every %q: expected a duration, such as 5m or 1d, or a cron expression, such as \"0 3 * * *\": %w", text, err)
	}
	if times.Next(time.Now()).IsZero() {
		return nil, fmt.Errorf("every %q: no such date exists", text)
	}
	spec, ok := times.(*cron.SpecSchedule)
	if !ok {
		return times.Next, nil
	}
	// The library has loaded the machine's zone or Go's, which may be stale.
	if zone := new(audience.Zones).Find(spec.Location.String()); zone != nil && spec.Location != time.Local {
		spec.Location = zone
	}
	const everyHour = 1<<24 - 1
	if spec.Hour&everyHour != everyHour {
		return byWallClock(*spec), nil
	}
	return times.Next, nil
}

// byWallClock is a schedule of fixed hours. A time that a change of the clocks skips is due at
// the change, and one that it repeats is due once. The library would drop the one and run the
// other twice.
func byWallClock(spec cron.SpecSchedule) Schedule {
	named := spec.Location
	spec.Location = time.UTC
	return func(ended time.Time) time.Time {
		zone := named
		if zone == time.Local { // the library's mark for an expression without TZ
			zone = ended.Location()
		}
		for reading := spec.Next(wallclock.Read(ended.In(zone))); !reading.IsZero(); reading = spec.Next(reading) {
			if due := wallclock.First(reading, zone); due.After(ended) {
				return due.In(ended.Location())
			}
		}
		return time.Time{}
	}
}

// padding keeps the cron parser from panicking on a time zone without an expression.
func padding(fields []string) string {
	if len(fields) == 1 && strings.Contains(fields[0], "TZ=") {
		return " "
	}
	return ""
}

// sundayAsZero rewrites a day-of-week field in which 7 stands for Sunday, as in crontab.
func sundayAsZero(field string) string {
	parts := strings.Split(field, ",")
	for i, part := range parts {
		days, step, stepped := strings.Cut(part, "/")
		first, ranged := strings.CutSuffix(days, "-7")
		from, err := strconv.Atoi(first)
		every, invalid := strconv.Atoi(step)
		if !stepped {
			every, invalid = 1, nil
		}
		valid := err == nil && invalid == nil && every >= 1 && from >= 0 && from <= 7
		endsAtSeven := ranged || from == 7
		if !valid || !endsAtSeven {
			continue
		}
		var list []string
		for day := from; day <= 7; day += min(every, 8) {
			list = append(list, strconv.Itoa(day%7))
		}
		parts[i] = strings.Join(list, ",")
	}
	return strings.Join(parts, ",")
}
