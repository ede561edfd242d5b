// Command zoneupdate writes the time zones in which a newer IANA release differs from the released ones. If none
// differs, it writes nothing. `make zones` runs it.
//
//	zoneupdate TZDATA.whl UPDATE.zip RELEASED.zip...
//
// Give the released archives with the newest first. The wheel is Python's tzdata package, which has IANA's data
// without a distribution's patches.
package main

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: zoneupdate TZDATA.whl UPDATE.zip RELEASED.zip...")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, "zoneupdate:", err)
		os.Exit(1)
	}
}

func run(wheelPath, updatePath string, releasedPaths []string) error {
	wheel, err := readArchive(wheelPath)
	if err != nil {
		return err
	}
	var released []fs.FS
	for _, path := range releasedPaths {
		archive, err := readArchive(path)
		if err != nil {
			return err
		}
		released = append(released, archive)
	}

	var out bytes.Buffer
	update := zip.NewWriter(&out)
	changed, err := addChanged(update, released, wheel)
	if err != nil {
		return err
	}
	if changed == 0 {
		fmt.Println("no zone differs; nothing was written")
		return nil
	}
	if err := update.Close(); err != nil {
		return err
	}
	return os.WriteFile(updatePath, out.Bytes(), 0o644)
}

func readArchive(path string) (fs.FS, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return archive, nil
}

// addChanged adds the wheel's new and changed zones to update, and prints its release and their names.
func addChanged(update *zip.Writer, released []fs.FS, wheel fs.FS) (changed int, err error) {
	source, err := fs.ReadFile(wheel, "tzdata/zoneinfo/tzdata.zi")
	if err != nil {
		return 0, err
	}
	version, _, _ := strings.Cut(string(source), "\n")
	fmt.Println(version)
	names, err := fs.ReadFile(wheel, "tzdata/zones")
	if err != nil {
		return 0, err
	}
	for _, name := range slices.Sorted(strings.FieldsSeq(string(names))) {
		zone, data, err := load(wheel, "tzdata/zoneinfo/"+name)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", name, err)
		}
		if old := findZone(released, name); old != nil && sameOffsets(old, zone) {
			continue
		}
		fmt.Println(name)
		file, err := update.CreateHeader(&zip.FileHeader{Name: name})
		if err != nil {
			return 0, err
		}
		if _, err := file.Write(data); err != nil {
			return 0, err
		}
		changed++
	}
	return changed, nil
}

// findZone returns a zone from the first archive that has it, or nil.
func findZone(archives []fs.FS, name string) *time.Location {
	for _, archive := range archives {
		if zone, _, err := load(archive, name); err == nil {
			return zone
		}
	}
	return nil
}

func load(files fs.FS, path string) (*time.Location, []byte, error) {
	data, err := fs.ReadFile(files, path)
	if err != nil {
		return nil, nil, err
	}
	zone, err := time.LoadLocationFromTZData(path, data)
	return zone, data, err
}

// sameOffsets compares two zones from 1970 to 2100. Before 1970, builds of one release differ.
func sameOffsets(a, b *time.Location) bool {
	for at := time.Unix(0, 0).UTC(); at.Year() < 2100; {
		_, offsetA := at.In(a).Zone()
		_, offsetB := at.In(b).Zone()
		if offsetA != offsetB {
			return false
		}
		next := at.Add(7 * 24 * time.Hour)
		for _, zone := range []*time.Location{a, b} {
			if _, end := at.In(zone).ZoneBounds(); end.After(at) && end.Before(next) {
				next = end
			}
		}
		at = next
	}
	return true
}
