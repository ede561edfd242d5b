// Command zoneupdate writes the time zones in which a newer IANA release differs from the embedded one.
// `make zones` runs it.
//
//	zoneupdate BASE.zip TZDATA.whl UPDATE.zip
//
// The wheel is Python's tzdata package, which has IANA's data without a distribution's patches.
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
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: zoneupdate BASE.zip TZDATA.whl UPDATE.zip")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "zoneupdate:", err)
		os.Exit(1)
	}
}

func run(basePath, wheelPath, updatePath string) error {
	base, err := zip.OpenReader(basePath)
	if err != nil {
		return err
	}
	defer func() { _ = base.Close() }() // it was only read
	wheel, err := zip.OpenReader(wheelPath)
	if err != nil {
		return err
	}
	defer func() { _ = wheel.Close() }() // it was only read

	var out bytes.Buffer
	update := zip.NewWriter(&out)
	if err := addChanged(update, base, wheel); err != nil {
		return err
	}
	if err := update.Close(); err != nil {
		return err
	}
	return os.WriteFile(updatePath, out.Bytes(), 0o644)
}

// addChanged adds the wheel's new and changed zones to update, and prints its release and their names.
func addChanged(update *zip.Writer, base, wheel fs.FS) error {
	source, err := fs.ReadFile(wheel, "tzdata/zoneinfo/tzdata.zi")
	if err != nil {
		return err
	}
	version, _, _ := strings.Cut(string(source), "\n")
	fmt.Println(version)
	names, err := fs.ReadFile(wheel, "tzdata/zones")
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(strings.FieldsSeq(string(names))) {
		zone, data, err := load(wheel, "tzdata/zoneinfo/"+name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if old, _, err := load(base, name); err == nil && sameOffsets(old, zone) {
			continue
		}
		fmt.Println(name)
		file, err := update.CreateHeader(&zip.FileHeader{Name: name})
		if err != nil {
			return err
		}
		if _, err := file.Write(data); err != nil {
			return err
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
