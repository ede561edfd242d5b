package audience

import (
	"archive/zip"
	"cmp"
	_ "embed" // for zoneinfo
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/base/level"
)

// zoneinfo is the IANA time zone database, release 2025c, from lib/time of Go 1.26. It is in the public
// domain. Level 22 has exactly these zones.
//
//go:embed zoneinfo.zip
var zoneinfo string

// zoneinfo23 has the zones that differ in release 2026f, for level 23 and later. It is released, so it
// never changes.
//
//go:embed zoneinfo_23.zip
var zoneinfo23 string

// Zones loads and caches time zones from the embedded database. It ignores the machine's database, because
// every node must decide alike.
type Zones struct {
	// Level selects the release of the database, and may change between calls. Zero is the newest.
	Level level.Level

	known map[*zip.File]*time.Location
}

// Zone returns the time zone of that IANA name as conditions see it at the newest level. The
// empty name is UTC.
func Zone(name string) (*time.Location, error) { return new(Zones).Load(name) }

// Load is [Zone] with a cache.
func (z *Zones) Load(name string) (*time.Location, error) {
	if name == "" {
		return time.UTC, nil
	}
	if zone := z.Find(name); zone != nil {
		return zone, nil
	}
	return nil, fmt.Errorf("there is no time zone %q", ClipWord(name))
}

// Find is Load for an untrusted name. It returns nil for an empty or unknown one, and caches only known
// zones.
func (z *Zones) Find(name string) *time.Location {
	if name == "UTC" {
		return time.UTC
	}
	files := zoneFiles
	if z.Level != 0 && !z.Level.HasCurrentZones() {
		files = baseZoneFiles
	}
	file := files[name]
	if file == nil {
		return nil
	}
	if found := z.known[file]; found != nil {
		return found
	}
	zone, err := loadZone(file.Name, file)
	if err != nil {
		panic(fmt.Sprintf("audience: time zone %s of the database in the program: %v", name, err))
	}
	if z.known == nil {
		z.known = make(map[*zip.File]*time.Location)
	}
	z.known[file] = zone
	return zone
}

// Resolve returns the zone that tz gives to a user. trait is the user's value of tz.Trait, or nil.
func (z *Zones) Resolve(tz TimeZone, trait any) *time.Location {
	if name, isText := trait.(string); isText && tz.Trait != "" {
		if zone := z.Find(name); zone != nil {
			return zone
		}
	}
	return cmp.Or(z.Find(tz.Name), time.UTC)
}

// Nearest returns the zone whose name is most like name, "" if none is.
func (z *Zones) Nearest(name string) string {
	return NearestWord(name, slices.Sorted(maps.Keys(zoneFiles)))
}

// The zones of level 22 and of the newest level, by name. They are never changed.
var (
	baseZoneFiles = indexZones(nil, zoneinfo)
	zoneFiles     = indexZones(baseZoneFiles, zoneinfo23)
)

// indexZones returns the zones of an archive, and those of base that it lacks.
func indexZones(base map[string]*zip.File, zipped string) map[string]*zip.File {
	archive, err := zip.NewReader(strings.NewReader(zipped), int64(len(zipped)))
	if err != nil {
		panic("audience: the time zone database in the program: " + err.Error())
	}
	files := make(map[string]*zip.File, len(archive.File))
	maps.Copy(files, base)
	for _, f := range archive.File {
		if !strings.HasSuffix(f.Name, "/") {
			files[f.Name] = f
		}
	}
	return files
}

func loadZone(name string, file *zip.File) (*time.Location, error) {
	r, err := file.Open()
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	return time.LoadLocationFromTZData(name, data)
}
