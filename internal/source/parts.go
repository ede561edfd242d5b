package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
)

// ErrIncomplete is returned for a folder or prefix with a missing or unfinished part.
var ErrIncomplete = errors.New("the export is incomplete")

var errCut = fmt.Errorf("%w: the last line is cut off; if it is whole, end it with a line feed or add a _SUCCESS file", ErrIncomplete)

const (
	filesMax = 100_000 // of one folder or prefix
	depthMax = 16      // also ends a cycle of symbolic links
)

var errManyFiles = fmt.Errorf("more than %d files or %d levels of folders: name a narrower folder or prefix", filesMax, depthMax)

// store holds the files of one table.
type store interface {
	list(ctx context.Context) ([]entry, error)
	// with sets the input's bytes to those of a file and calls read.
	with(ctx context.Context, e entry, in *input, read func(*input) error) error
}

// entry is a file of a store, or a staging folder, whose name ends with a slash.
type entry struct {
	name    string // relative, with slashes
	size    int64
	version string // changes with the content
}

// readParts reads every part, and fails unless the store held one whole, unchanging export.
func readParts(ctx context.Context, s store, base *input, read func(*input) error) error {
	entries, err := s.list(ctx)
	if err != nil {
		return err
	}
	parts, marked, err := selectParts(ctx, s, entries, base)
	if err != nil {
		return err
	}
	if base.OnParts != nil {
		base.OnParts(len(parts), marked)
	}
	for _, part := range parts {
		if part.size == 0 {
			continue
		}
		in := *base
		in.name = part.name
		in.constants = partitionColumns(part.name)
		in.unverified = !marked
		in.at.part = part.name
		if err := s.with(ctx, part, &in, read); err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
	}
	after, err := s.list(ctx)
	if err == nil && !slices.Equal(entries, after) {
		return ErrChanged
	}
	return err
}

var (
	staging    = regexp.MustCompile(`(?i)(^|/)(_temporary|\.spark-staging[^/]*)/`)
	unfinished = regexp.MustCompile(staging.String() + `|\.(tmp|temp|part|partial|filepart|crdownload|inprogress|_copying_)$|` +
		`\.inprogress\.|(^|/)\.[^/]+\.(csv|tsv|jsonl?|ndjson|parquet|gz)\.\w{6}$`)
	auxiliary = regexp.MustCompile(`(?i)(^|/)([._]|~\$)|(\.(crc|md|md5|sha256)|_\$folder\$|(^|/)(readme(\.txt)?|thumbs\.db|desktop\.ini))$`)
	versioned = regexp.MustCompile(`(^|/)(_delta_log|\.hoodie)/|\.metadata\.json$`)
	manifest  = regexp.MustCompile(`(?i)manifest(\.json)?$`)
	// The numbering of Spark, Hadoop, BigQuery, Redshift, Snowflake and DuckDB.
	numbered = regexp.MustCompile(`^(?i)(part[-_.]?(?:[mr]-)?)(\d{1,6})(?:\D|$)|^(.*?)(0{6}\d{6})(?:\.|$)|^(.*_part_|data_(?:\d+_\d+_)?)(\d{1,6})(?:\.|$)`)
)

// selectParts returns the data files, and whether a marker says that their writer finished.
func selectParts(ctx context.Context, s store, entries []entry, base *input) (parts []entry, marked bool, err error) {
	var promised []string // by manifests and checksum files
	for _, e := range entries {
		dir, name := path.Split(e.name)
		switch {
		case name == "": // a staging folder, which a finished writer may have left
		case unfinished.MatchString(e.name):
			return nil, false, fmt.Errorf("%w: %s is still being written", ErrIncomplete, e.name)
		case versioned.MatchString(e.name):
			return nil, false, errors.New("this is a Delta, Iceberg or Hudi table, whose files include deleted rows: export it first")
		case name == "_SUCCESS":
			marked = marked || dir == ""
		case strings.HasPrefix(name, ".part") && strings.HasSuffix(name, ".crc"):
			promised = append(promised, dir+strings.TrimSuffix(name[1:], ".crc"))
		case manifest.MatchString(name):
			in := *base
			listed, err := readManifest(ctx, s, e, &in)
			if err != nil {
				return nil, false, fmt.Errorf("%s: %w", e.name, err)
			}
			promised, marked = append(promised, listed...), marked || len(listed) > 0
		case !auxiliary.MatchString(e.name):
			parts = append(parts, e)
		}
	}
	if len(parts) == 0 {
		return nil, false, fmt.Errorf("%w: it has no data files", ErrIncomplete)
	}
	present := make(map[string]bool)
	for _, part := range parts {
		present[part.name] = true
		if part.size == 0 && !marked {
			return nil, false, fmt.Errorf("%w: %s is empty, and there is no _SUCCESS file", ErrIncomplete, part.name)
		}
	}
	if i := slices.IndexFunc(promised, func(name string) bool { return !isPresent(present, name) }); i >= 0 {
		return nil, false, fmt.Errorf("%w: %s has a checksum or manifest entry, but is missing", ErrIncomplete, promised[i])
	}
	if base.Accept {
		return parts, marked, nil
	}
	if i := slices.IndexFunc(entries, func(e entry) bool { return staging.MatchString(e.name) }); i >= 0 && !marked {
		return nil, false, fmt.Errorf("%w: it has the folder %s and no _SUCCESS file; if its writer has finished, delete that folder", ErrIncomplete, entries[i].name)
	}
	return parts, marked, checkNumbers(parts)
}

// isPresent reports whether a part is listed. A manifest's URL ends in the part's path.
func isPresent(present map[string]bool, name string) bool {
	for more := strings.Contains(name, "://"); more && !present[name]; {
		_, name, more = strings.Cut(name, "/")
	}
	return present[name]
}

// readManifest returns the URLs in a Redshift manifest.
func readManifest(ctx context.Context, s store, e entry, in *input) (names []string, err error) {
	var m struct {
		Entries []struct {
			URL string `json:"url"`
		} `json:"entries"`
	}
	err = s.with(ctx, e, in, func(in *input) error { return json.UnmarshalRead(io.LimitReader(in.bytes, 64<<20), &m) })
	for _, listed := range m.Entries {
		names = append(names, listed.URL)
	}
	return names, err
}

// checkNumbers finds a gap in the numbers of parts. In a partitioned export, each
// folder has only some of the numbers, so those folders are not checked.
func checkNumbers(parts []entry) error {
	series := make(map[string][]int)
	for _, part := range parts {
		dir, name := path.Split(part.name)
		if m := numbered.FindStringSubmatch(name); m != nil && !strings.Contains(dir, "=") {
			n, _ := strconv.Atoi(m[2] + m[4] + m[6]) // one of them matched digits
			prefix := dir + m[1] + m[3] + m[5]
			series[prefix] = append(series[prefix], n)
		}
	}
	for _, prefix := range slices.Sorted(maps.Keys(series)) {
		numbers := slices.Compact(slices.Sorted(slices.Values(series[prefix])))
		first := min(numbers[0], 1)
		if strings.HasSuffix(prefix, "part-") && slices.ContainsFunc(parts, func(e entry) bool { return strings.HasPrefix(e.name, prefix+"00001") }) {
			first = 0 // five digits are Spark's, which starts at zero
		}
		for i, n := range numbers {
			if n != first+i {
				return fmt.Errorf("%w: number %d of %s* is missing; if the writer skips empty parts, pass --accept", ErrIncomplete, first+i, prefix)
			}
		}
	}
	return nil
}

// partitionColumns returns the columns in a path such as country=DE/part-0.parquet.
func partitionColumns(name string) (columns []constant) {
	for dir := range strings.SplitSeq(path.Dir(name), "/") {
		column, value, ok := strings.Cut(dir, "=")
		if plain, err := url.PathUnescape(value); err == nil {
			value = plain
		}
		if value == "__HIVE_DEFAULT_PARTITION__" {
			value = ""
		}
		if ok && column != "" {
			columns = append(columns, constant{column, value})
		}
	}
	return columns
}

// folder is a local directory with its subdirectories.
type folder struct{ table Table }

func (f folder) path(name string) string {
	return filepath.Join(f.table.From, filepath.FromSlash(name))
}

func (f folder) list(context.Context) ([]entry, error) { return f.walk(nil, "", 0) }

func (f folder) walk(entries []entry, dir string, depth int) ([]entry, error) {
	file, err := f.table.openFile(f.path(dir))
	if err != nil {
		return nil, err
	}
	names, err := file.Readdirnames(-1)
	_ = file.Close() // it was only read
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	for _, name := range names {
		name = path.Join(dir, name)
		info, err := f.table.stat(f.path(name))
		switch {
		case err != nil:
		case len(entries) >= filesMax || depth > depthMax:
			err = errManyFiles
		case info.IsDir():
			if staging.MatchString(name + "/") {
				entries = append(entries, entry{name: name + "/"})
			}
			entries, err = f.walk(entries, name, depth+1)
		case !info.Mode().IsRegular():
			err = fmt.Errorf("%s is not a regular file", name)
		default:
			entries = append(entries, entry{name, info.Size(), strconv.FormatInt(info.ModTime().UnixNano(), 10)})
		}
		if err != nil {
			return nil, err
		}
	}
	return entries, nil
}

func (f folder) with(_ context.Context, e entry, in *input, read func(*input) error) error {
	return f.table.withFile(f.path(e.name), in, read)
}
