package campaign

import (
	"fmt"
	"testing"
	"time"

	"github.com/usher-audiences/usher/rules/audience"
)

func TestMaxAgeBeginsAgainInTheMorning(t *testing.T) {
	t.Parallel()
	const daytime, weekdays = "{hour: {gte: 9, lt: 21}}", "{hour: {gte: 9, lt: 21}, weekday: [mon, tue, wed, thu, fri]}"
	const layout, hour, day = "02 15:04", time.Hour, 24 * time.Hour
	paris, err := audience.Zone("Europe/Paris")
	if err != nil {
		t.Fatal(err)
	}
	at := func(text string) time.Time { // the 1st is a Monday, and the clocks change on the 28th
		parsed, err := time.ParseInLocation("2006-01-"+layout, "2027-03-"+text, paris)
		if err != nil {
			t.Fatal(err)
		}
		return parsed
	}
	for name, c := range map[string]struct {
		hours                       string
		maxAge                      time.Duration
		entered, morning, now, want string
	}{
		"by day":                    {daytime, hour, "01 19:00", "", "01 19:30", "until 01 20:00"},
		"too old before the night":  {daytime, hour, "01 19:00", "", "01 22:00", "expired"},
		"ends at nightfall":         {daytime, hour, "01 20:30", "", "01 20:59", "until 01 21:00"},
		"unsent at nightfall":       {daytime, hour, "01 20:30", "", "01 21:00", "night 1 ends 02 09:00"},
		"paused for hours at night": {daytime, hour, "01 23:00", "", "02 04:00", "night 1 ends 02 09:00"},
		"first seen in the morning": {daytime, hour, "01 23:00", "", "02 09:30", "until 02 10:00"},
		"too old after the morning": {daytime, hour, "01 23:00", "02 09:00", "02 10:00", "expired"},
		"second night":              {daytime, day, "01 23:00", "02 09:00", "02 21:00", "night 2 ends 03 09:00"},
		"third night":               {daytime, day, "01 23:00", "02 09:00", "03 21:00", "expired"},
		"third within max_age":      {daytime, 4 * day, "01 23:00", "", "03 21:00", "night 3 ends 04 09:00"},
		"night after max_age":       {daytime, 4 * day, "01 23:00", "", "05 21:00", "expired"},
		"weekend":                   {weekdays, hour, "05 22:00", "", "07 12:00", "night 1 ends 08 09:00"},
		"clock change":              {daytime, hour, "27 22:00", "", "27 22:00", "night 1 ends 28 09:00"},
		"moved to a zone at noon":   {daytime, hour, "01 10:00", "01 12:00", "01 12:00", "until 01 13:00"},
		"moved to a zone at night":  {daytime, hour, "01 15:00", "02 01:00", "02 01:00", "night 2 ends 02 09:00"},
		"hours edited at night":     {daytime, hour, "01 23:00", "02 11:00", "02 04:00", "night 1 ends 02 09:00"},
		"hours removed at night":    {"", hour, "01 23:00", "02 09:00", "02 04:00", "until 02 05:00"},
	} {
		var p Policy
		if c.hours != "" {
			p.Hours, err = audience.ParseHours("send_during", []byte(c.hours))
			if err != nil {
				t.Fatal(err)
			}
		}
		var last Deferral
		if c.morning != "" {
			last = Deferral{Morning: at(c.morning).UnixMilli(), Nights: 1}
		}
		got, timing := "expired", p.Timing(at(c.entered).UTC(), last, c.maxAge, at(c.now))
		if !timing.Until.IsZero() {
			got = "until " + timing.Until.In(paris).Format(layout)
		} else if w := timing.Wait; w.Morning != 0 {
			got = fmt.Sprint("night ", w.Nights, " ends ", time.UnixMilli(w.Morning).In(paris).Format(layout))
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		if age := at(c.now).Sub(at(c.entered)); got != "expired" && c.morning == "" && age > p.AgeMax(c.maxAge) {
			t.Errorf("%s: got a greatest age of %v, want at least %v", name, p.AgeMax(c.maxAge), age)
		}
	}
}
