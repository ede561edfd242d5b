package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/url"
	"strings"
)

// linked holds the drivers that the program imports. They register as those of database/sql do, because Table is
// released under an alias, and a literal with only From must read any source. It changes only during initialization.
var linked = struct {
	databases map[string]func(Table, *url.URL) (Reader, error)
	s3        func(Table) (Bucket, error)
	parquet   func(context.Context, File, func(Row) error) ([]string, error)
}{databases: make(map[string]func(Table, *url.URL) (Reader, error))}

var errNoDriver = errors.New("this program was built without the driver")

// RegisterDatabase is for a driver's init function. open checks the table and its URL without connecting.
func RegisterDatabase(name string, open func(Table, *url.URL) (Reader, error)) {
	linked.databases[name] = open
}

// RegisterS3 is for the driver's init function. open checks the table without connecting.
func RegisterS3(open func(Table) (Bucket, error)) { linked.s3 = open }

// RegisterParquet is for the driver's init function. read is a [Reader] of one file.
func RegisterParquet(read func(context.Context, File, func(Row) error) ([]string, error)) {
	linked.parquet = read
}

func linkedDatabase(name string, t Table, u *url.URL) (Reader, error) {
	open := linked.databases[name]
	if open == nil {
		return nil, fmt.Errorf("%w for %s", errNoDriver, name)
	}
	return open(t, u)
}

func linkedBucket(t Table) (Bucket, error) {
	if linked.s3 == nil {
		return nil, fmt.Errorf("%w for S3", errNoDriver)
	}
	return linked.s3(t)
}

// File is one uncompressed file of a table.
type File struct {
	Table Table
	Bytes *io.SectionReader
	// WithConstants appends the columns that only the file's path supplies, and returns their values.
	WithConstants func(columns []string) (all, values []string)
}

// Bucket is what an s3:// URL names: one object, or the objects under a prefix. It serves one read.
type Bucket interface {
	// Locate is called first. It returns the object that the URL names, or nil for a prefix.
	Locate(ctx context.Context) (*Object, error)
	// List yields everything under the prefix. The caller stops at an error.
	List(ctx context.Context) iter.Seq2[Object, error]
	// Get opens an object, or returns [ErrChanged] if it has another size or version.
	Get(ctx context.Context, o Object) (io.ReadCloser, error)
}

// Object is an object in a [Bucket].
type Object struct {
	Name    string // relative to the prefix
	Size    int64
	Version string
}

// IsPlainFolder reports whether the object only marks a folder, and says nothing about an export.
func (o Object) IsPlainFolder() bool {
	isFolder := o.Name == "" || strings.HasSuffix(o.Name, "/")
	return isFolder && !staging.MatchString(o.Name)
}

func readBucket(ctx context.Context, b Bucket, in *input, read func(*input) error) error {
	one, err := b.Locate(ctx)
	if err != nil {
		return err
	}
	if one == nil {
		return readParts(ctx, bucketStore{b}, in, read)
	}
	in.name = one.Name
	return bucketStore{b}.with(ctx, entry{one.Name, one.Size, one.Version}, in, read)
}

// bucketStore is the store of a bucket's prefix.
type bucketStore struct{ bucket Bucket }

func (s bucketStore) list(ctx context.Context) ([]entry, error) {
	var entries []entry
	for o, err := range s.bucket.List(ctx) {
		switch {
		case err != nil:
			return nil, err
		case len(entries) >= filesMax:
			return nil, errManyFiles
		case !o.IsPlainFolder():
			entries = append(entries, entry{o.Name, o.Size, o.Version})
		}
	}
	return entries, context.Cause(ctx)
}

func (s bucketStore) with(ctx context.Context, e entry, in *input, read func(*input) error) error {
	body, err := s.bucket.Get(ctx, Object{Name: e.name, Size: e.size, Version: e.version})
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // it was only read
	in.bytes = body
	return read(in)
}
