package audience

import (
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/base/level"
)

func TestZone(t *testing.T) {
	for _, tc := range []struct{ zone, at, want string }{
		{"", "2026-07-01T12:00:00Z", "12:00"},
		{"UTC", "2026-07-01T12:00:00Z", "12:00"},
		{"Europe/London", "2026-07-01T12:00:00Z", "13:00"},
		{"Europe/London", "2026-12-01T12:00:00Z", "12:00"},
		{"Europe/London", "2126-07-01T12:00:00Z", "13:00"},
		{"Asia/Kathmandu", "2026-07-01T12:00:00Z", "17:45"},
		{"America/Indiana/Knox", "2026-07-01T12:00:00Z", "07:00"},
		{"US/Eastern", "2026-07-01T12:00:00Z", "08:00"},
		{"Etc/GMT+5", "2026-07-01T12:00:00Z", "07:00"},
	} {
		zone, err := Zone(tc.zone)
		if err != nil {
			t.Errorf("%s: %v", tc.zone, err)
			continue
		}
		at, err := time.Parse(time.RFC3339, tc.at)
		if err != nil {
			t.Fatal(err)
		}
		if got := at.In(zone).Format("15:04"); got != tc.want {
			t.Errorf("%s at %s: got %s, want %s", tc.zone, tc.at, got, tc.want)
		}
	}
	for _, name := range []string{"Local", "Europe", "Europe/", "europe/london", "Europe/Lodnon", "../zoneinfo.zip"} {
		if zone, err := Zone(name); err == nil {
			t.Errorf("%s: got %v, want an error", name, zone)
		}
	}
}

// TestZonesLoad loads every zone there is.
func TestZonesLoad(t *testing.T) {
	var z Zones
	loaded := 0
	for name := range zoneFiles {
		if strings.HasSuffix(name, "/") {
			continue
		}
		if _, err := z.Load(name); err != nil {
			t.Error(err)
		}
		loaded++
	}
	if loaded < 590 {
		t.Errorf("got %d zones, want at least 590", loaded)
	}
}

func TestZonesFollowTheLevel(t *testing.T) {
	noon := time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC)
	var z Zones // one cache serves all levels
	for name, want := range map[string][3]int{
		"America/Vancouver": {4, 5, 5}, "Canada/Pacific": {4, 5, 5}, "America/Edmonton": {5, 6, 6},
		"America/Havana": {7, 8, 8}, "Africa/Casablanca": {13, 12, 12}, "Europe/Paris": {13, 13, 13},
	} {
		var got [3]int
		for i, at := range []level.Level{level.Base, level.Previous, level.Newest} {
			z.Level = at
			got[i] = noon.In(z.Find(name)).Hour()
		}
		if got != want {
			t.Errorf("%s: got the hours %v, want %v", name, got, want)
		}
	}
}

// Nodes of 0.8.0 have the first file, and those of 0.9.0 both. This build must decide as they do.
func TestReleasedZonesAreUnchanged(t *testing.T) {
	for _, file := range []struct {
		name, content string
		want          uint32
	}{
		{"zoneinfo.zip", zoneinfo, 0xa2a3757e},
		{"zoneinfo_23.zip", zoneinfo23, 0xa9c1ddac},
	} {
		if got := crc32.ChecksumIEEE([]byte(file.content)); got != file.want {
			t.Errorf("checksum of %s: got %#x, want %#x", file.name, got, file.want)
		}
	}
}
