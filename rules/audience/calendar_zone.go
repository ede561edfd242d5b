package audience

import (
	"archive/zip"
	_ "embed" // for zoneinfo
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// zoneinfo is the IANA time zone database, release 2025c, from lib/time of Go 1.26. It is in the public
// domain. Another release may change results, so replacing it must raise rules.EvaluationVersion.
//
//go:embed zoneinfo.zip
var zoneinfo string

// Zones loads and caches time zones from the embedded database. It ignores the machine's database, because
// every node must decide alike.
type Zones struct {
	known map[string]*time.Location
}

// Zone returns the time zone of that IANA name as conditions see it. The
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
	if found := z.known[name]; found != nil {
		return found
	}
	file := zoneFiles[name]
	if file == nil {
		return nil
	}
	zone, err := loadZone(file.Name, file)
	if err != nil {
		panic(fmt.Sprintf("audience: time zone %s of the database in the program: %v", name, err))
	}
	if z.known == nil {
		z.known = make(map[string]*time.Location)
	}
	z.known[file.Name] = zone
	return zone
}

// Nearest returns the zone whose name is most like name, "" if none is.
func (z *Zones) Nearest(name string) string {
	return NearestWord(name, slices.Sorted(maps.Keys(zoneFiles)))
}

// zoneFiles indexes zoneinfo by the zone's name. It is never changed.
var zoneFiles = indexZones()

func indexZones() map[string]*zip.File {
	archive, err := zip.NewReader(strings.NewReader(zoneinfo), int64(len(zoneinfo)))
	if err != nil {
		panic("audience: the time zone database in the program: " + err.Error())
	}
	files := make(map[string]*zip.File, len(archive.File))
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
