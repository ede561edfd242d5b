package traitsync

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/base/textlist"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/modelload"
	"github.com/usher-audiences/usher/internal/source/naming"
	"github.com/usher-audiences/usher/internal/source/syncs"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	everyMin           = time.Second
	fullEveryDefault   = "1d"
	idleTimeoutDefault = "15m"
)

var sourceName = regexp.MustCompile(control.NamePattern)

// spec is the document of a stored sync.
type spec struct {
	Name        string `json:"sync"`
	Description string `json:"description,omitempty"`
	Entity      string `json:"entity,omitempty"`
	Owner       string `json:"owner,omitempty"`
	Model       string `json:"model,omitempty"`
	storedTable
	Lists       map[string]*storedList `json:"lists,omitempty"`
	Cursor      string                 `json:"cursor,omitempty"`
	Overlap     jsontext.Value         `json:"overlap,omitzero"`
	FullEvery   string                 `json:"full_every,omitempty"`
	Removed     string                 `json:"removed,omitempty"`
	Every       string                 `json:"every,omitempty"`
	IdleTimeout string                 `json:"idle_timeout,omitempty"`
}

type storedTable struct {
	Connection string `json:"connection,omitempty"`
	Directory  string `json:"directory,omitempty"`
	Path       string `json:"path,omitempty"`
	tableSpec
}

type storedList struct {
	storedTable
	Newest *Newest `json:"newest,omitzero"`
}

// UnmarshalJSON takes both forms of a column.
func (c *column) UnmarshalJSON(text []byte) error {
	var renamed map[string]string
	if json.Unmarshal(text, &c.Name) == nil {
		c.As = c.Name
	} else if json.Unmarshal(text, &renamed) == nil && len(renamed) == 1 {
		for as, name := range renamed {
			c.Name, c.As = name, as
		}
	}
	if c.Name == "" || c.As == "" {
		return errColumnForm
	}
	return nil
}

// MarshalJSON writes the shorter form.
func (c *column) MarshalJSON() ([]byte, error) {
	if c.Name == c.As {
		return json.Marshal(c.Name)
	}
	return json.Marshal(map[string]string{c.As: c.Name})
}

// Resource returns the kind of stored resource that describes a sync.
func Resource() control.Kind {
	kind := resourceKind(true)
	kind.Reloads = readsDifferently
	kind.ReloadEffect = reloadEffect
	return kind
}

// readsDifferently reports whether an edit may give other values to rows that have not changed. Where the rows are
// does not count: a team may export to a new path each day.
func readsDifferently(before, after []byte) bool {
	sameLimits := maps.Equal(unlocatedFeed(before).Newest, unlocatedFeed(after).Newest)
	return !sameLimits || !reflect.DeepEqual(tablesOf(before), tablesOf(after))
}

// tablesOf returns how a document reads its tables, by the name of a list, and by "" for the main table.
func tablesOf(document []byte) map[string]tableSpec {
	s, _ := decodeSpec(document) // a run reports an invalid one
	tables := map[string]tableSpec{"": s.tableSpec}
	for name, list := range s.Lists {
		if list != nil {
			tables[name] = list.tableSpec
		}
	}
	for name, table := range tables {
		table.Format = "" // it belongs to the path
		tables[name] = table
	}
	return tables
}

// recreationRisk explains what a sync does without the state of its predecessor.
const recreationRisk = "its first run sends every row, which overwrites newer values from other sources, such as an opt-out sent by identify"

func resourceKind(needsKey bool) control.Kind {
	return control.Kind{Supplied: supplied, Name: syncs.Kind, Admin: true, RecreationRisk: recreationRisk, Parse: func(file string, src []byte) (control.Spec, error) {
		s, err := decodeSpec(src)
		if err == nil {
			err = s.check(needsKey)
		}
		if wrong, ok := errors.AsType[*fieldError](err); ok {
			err = wrong.diagnostics(file, s.Name, src)
		}
		if err != nil {
			return control.Spec{}, err
		}
		if s.Removed == "keep" {
			s.Removed = ""
		}
		canonical, err := json.Marshal(s, json.Deterministic(true))
		if s.Model != "" { // it supplies no traits
			needs := []membership.AudienceKey{audience.ModelKey(s.Model)}
			return control.Spec{JSON: canonical, Needs: needs, Loads: s.modelLoad(), CheckLevel: checkModelLevel}, err
		}
		parsed := control.Spec{JSON: canonical, Refutes: s.typedTraits(), Supplies: s.supply(), CheckLevel: s.checkLevel}
		if s.Entity != "" {
			parsed.Needs = append(parsed.Needs, audience.EntityKey(s.Entity))
		}
		return parsed, err
	}}
}

// checkLevel refuses the fields and types that an installation's older nodes could not read.
func (s *spec) checkLevel(at level.Level) error {
	kinds := slices.Collect(maps.Values(s.Types))
	for _, list := range s.Lists {
		if list.Newest != nil && !at.HasSourceOptions() {
			return at.Refuse(level.Level.HasSourceOptions, "a list with newest")
		}
		kinds = slices.AppendSeq(kinds, maps.Values(list.Types))
	}
	slices.Sort(kinds)
	for _, kind := range kinds {
		if (kind == textlist.Quoted || source.IsLocalType(kind)) && !at.HasSourceOptions() {
			return at.Refuse(level.Level.HasSourceOptions, "the column type "+kind)
		}
	}
	if slices.ContainsFunc(kinds, textlist.IsType) && !at.HasListColumns() {
		return at.Refuse(level.Level.HasListColumns, "a column type that splits a list")
	}
	return nil
}

func checkModelLevel(at level.Level) error {
	if at.HasModels() {
		return nil
	}
	return at.Refuse(level.Level.HasModels, "a sync that loads a model")
}

func (s *spec) supply() *control.Supply {
	supply := &control.Supply{Scope: s.Entity, Traits: slices.Sorted(maps.Keys(s.Lists)), Others: len(s.Columns) == 0}
	if supply.Others {
		supply.Traits = append(supply.Traits, slices.Sorted(maps.Keys(s.Types))...)
	}
	for _, c := range s.Columns {
		supply.Traits = append(supply.Traits, c.As)
	}
	return supply
}

// typedTraits returns the premise of being text from a file, for each trait that a database or a declared type gives.
func (s *spec) typedTraits() (refuted []audience.Premise) {
	fromDatabase := s.Table != "" || s.Query != ""
	if len(s.Columns) == 0 {
		if fromDatabase {
			return []audience.Premise{audience.TraitIsText(s.Entity, "")} // it may have any column
		}
		for _, name := range slices.Sorted(maps.Keys(s.Types)) {
			refuted = append(refuted, audience.TraitIsText(s.Entity, name))
		}
	}
	for _, c := range s.Columns {
		if fromDatabase || s.Types[c.Name] != "" {
			refuted = append(refuted, audience.TraitIsText(s.Entity, c.As))
		}
	}
	return refuted
}

// fieldError is a mistake in a document.
type fieldError struct {
	path    []string
	message string
}

func (e *fieldError) Error() string { return strings.Join(e.path, ".") + ": " + e.message }

func wrongField(name, format string, args ...any) *fieldError {
	return &fieldError{[]string{name}, fmt.Sprintf(format, args...)}
}

// diagnostics places the error at its field, or at the nearest enclosing one that is written.
func (e *fieldError) diagnostics(file, name string, src []byte) audience.Diagnostics {
	d := audience.Diagnostic{Place: audience.Place{File: file}, Message: fmt.Sprintf("sync %s: %v", audience.ClipWord(name), e)}
	for decoder := jsontext.NewDecoder(bytes.NewReader(src)); ; {
		if _, err := decoder.ReadToken(); err != nil {
			break
		}
		at := slices.Collect(decoder.StackPointer().Tokens())
		if len(at) == 0 || len(at) > len(e.path) || !slices.Equal(at, e.path[:len(at)]) {
			continue
		}
		if kind, n := decoder.StackIndex(decoder.StackDepth()); kind == '{' && n%2 == 1 { // a field's name
			d.Line = 1 + bytes.Count(src[:decoder.InputOffset()], []byte("\n"))
		}
	}
	if bytes.Contains(src, []byte("://")) || bytes.Contains(bytes.ToLower(src), []byte("password")) {
		d.Excerpt = "  (the line is not shown: the document may hold a secret)"
	}
	return audience.Diagnostics{d}
}

// decodeSpec returns a document with an error too, as far as it was read.
func decodeSpec(src []byte) (*spec, error) {
	s := new(spec)
	err := json.Unmarshal(src, s, json.RejectUnknownMembers(true))
	wrong, ok := errors.AsType[*json.SemanticError](err)
	if !ok {
		return s, err
	}
	e := &fieldError{slices.Collect(wrong.JSONPointer.Tokens()), "the value has the wrong type; see docs/reference/sources.md"}
	switch unknown := errors.Is(err, json.ErrUnknownName); {
	case errors.Is(err, errColumnForm):
		e.message = errColumnForm.Error()
	case unknown && wrong.JSONPointer.LastToken() == "from":
		e.message = "a stored sync takes connection: NAME or directory: NAME, as named by --sync-connection or --sync-directory of usher serve"
	case unknown:
		e.message = "unknown field; see docs/reference/sources.md"
	}
	return s, e
}

func (s *spec) check(needsKey bool) error {
	if err := s.checkModel(needsKey); err != nil {
		return err
	}
	if err := s.storedTable.check(needsKey); err != nil {
		return err
	}
	if len(s.Lists) > listsMax {
		return wrongField("lists", "%d lists, at most %d", len(s.Lists), listsMax)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Lists)) {
		if name == "" || s.Lists[name] == nil {
			return wrongField("lists", "each list needs a name and a table")
		}
		if err := s.list(name).check(true); err != nil {
			err.path = append([]string{"lists", name}, err.path...)
			return err
		}
		if list := s.Lists[name]; list.Newest != nil {
			if err := list.Newest.check(list.at("").Columns); err != nil {
				return &fieldError{path: []string{"lists", name, "newest"}, message: err.Error()}
			}
		}
	}
	if s.Removed != "" && s.Removed != "keep" && s.Removed != "unset" {
		return wrongField("removed", "expected keep or unset")
	}
	for _, field := range [][2]string{{"every", s.Every}, {"full_every", s.FullEvery}} {
		if _, err := syncs.ParseSchedule(field[1]); err != nil {
			return wrongField(field[0], "%s", strings.TrimPrefix(err.Error(), "every "))
		}
		if pause, err := time.ParseDuration(field[1]); err == nil && pause < everyMin {
			return wrongField(field[0], "the shortest interval is %v", everyMin)
		}
	}
	if s.idleTimeout() < time.Second {
		return wrongField("idle_timeout", "expected a duration of at least 1s, such as 1h")
	}
	return s.checkCursor()
}

// checkModel refuses the fields that the sync of a model cannot have.
func (s *spec) checkModel(needsKey bool) *fieldError {
	const whole = "a model's sync compares the whole table in each run"
	switch {
	case s.Model == "":
		return nil
	case s.Entity != "":
		return wrongField("entity", "a sync loads either a model or an entity: use a second sync")
	case s.Owner != "":
		return wrongField("owner", "the rows of a model have no owner")
	case s.Cursor != "":
		return wrongField("cursor", whole+": remove cursor")
	case s.Overlap != nil:
		return wrongField("overlap", whole+": remove overlap")
	case s.FullEvery != "":
		return wrongField("full_every", whole+": remove full_every")
	case s.Removed != "":
		return wrongField("removed", "a model always loses the rows that its source lacks: remove this field")
	case s.Lists != nil:
		return wrongField("lists", "a model has one table: collect the list in a query, or in a column of type json")
	case needsKey && s.Key == "":
		return wrongField("key", "name the column that holds the id of a row")
	}
	table := s.at("")
	keyColumn := modelload.KeyColumn(&table)
	for _, c := range s.Columns {
		if c.As == keyColumn && naming.Plain(c.Name) != naming.Plain(s.Key) {
			return wrongField("columns", "%s and the key would both be named %s; rename one",
				audience.ClipWord(c.Name), audience.ClipWord(c.As))
		}
	}
	return nil
}

// idleTimeout returns how long a source may send no row, or 0 if the field is invalid.
func (s *spec) idleTimeout() time.Duration {
	millis, err := audience.ParseDuration(cmp.Or(s.IdleTimeout, idleTimeoutDefault))
	if err != nil {
		return 0
	}
	return time.Duration(millis) * time.Millisecond
}

func (s *spec) checkCursor() error {
	switch {
	case s.Cursor == "" && s.Overlap != nil:
		return wrongField("overlap", "it needs a cursor")
	case s.Cursor == "" && s.FullEvery != "":
		return wrongField("full_every", "it needs a cursor; without one, every run is full")
	case s.Cursor != "" && len(s.Lists) > 0:
		return wrongField("cursor", "a cursor does not show changes in lists: put the lists in a second sync")
	}
	_, err := s.overlap()
	return err
}

// overlap returns the declared overlap, or the zero value.
func (s *spec) overlap() (source.Position, error) {
	if s.Overlap == nil {
		return source.Position{}, nil
	}
	text := strings.Trim(string(s.Overlap), `"`)
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		return source.Position{Kind: source.NumberPosition, Value: n}, nil
	}
	if millis, err := audience.ParseDuration(text); err == nil {
		return source.Position{Kind: source.TimePosition, Value: int64(millis) * 1000}, nil
	}
	return source.Position{}, wrongField("overlap", "expected a duration, such as 5m, or a whole number for a numeric cursor")
}

// list returns a list's table, with the main table's source if it names none.
func (s *spec) list(name string) *storedTable {
	t := s.Lists[name].storedTable
	if t.Connection+t.Directory == "" {
		t.Connection, t.Directory = s.Connection, s.Directory
	}
	return &t
}

func (t *storedTable) check(needsKey bool) *fieldError {
	const remedy = "expected a name that usher serve has from --sync-%s; a document holds no address"
	_, stored := secret.NameOf(t.Connection)
	switch {
	case (t.Connection == "") == (t.Directory == ""):
		return wrongField("connection", "expected either connection or directory")
	case t.Connection != "" && !stored && !sourceName.MatchString(t.Connection):
		return wrongField("connection", remedy+". Refer to a stored one as ${secret:NAME}", "connection")
	case t.Directory != "" && !sourceName.MatchString(t.Directory):
		return wrongField("directory", remedy, "directory")
	case t.Path != "" && !validPath(t.Path):
		return wrongField("path", "expected a relative path, such as exports/customers.csv, without .. or a URL")
	case t.Directory != "" && t.Path == "":
		return wrongField("directory", "it needs a path: a file, a folder of part files, or . for all of the directory")
	case t.Path != "" && t.Table+t.Query != "":
		return wrongField("path", "a file source takes no table or query")
	case t.Path == "" && (t.Table == "") == (t.Query == ""):
		return wrongField("connection", "it needs either a table or a query, or a path if it is an S3 prefix")
	case needsKey && t.Key == "":
		return wrongField("key", "name the column that holds the user id")
	}
	named := make(map[string]string, len(t.Columns))
	for _, c := range t.Columns {
		if other, taken := named[c.As]; taken {
			return wrongField("columns", "%s and %s would both be named %s; rename or remove one",
				audience.ClipWord(other), audience.ClipWord(c.Name), audience.ClipWord(c.As))
		}
		named[c.As] = c.Name
	}
	for field, probe := range map[string]source.Table{"types": {Key: t.Key, Types: t.Types}, "format": {Format: t.Format}, "encoding": {Encoding: t.Encoding}} {
		probe.From = "-"
		probe.Stdin = strings.NewReader("")
		if _, err := source.Open(probe); err != nil {
			return wrongField(field, "%v", err)
		}
	}
	return nil
}

func validPath(path string) bool {
	return fs.ValidPath(strings.TrimSuffix(path, "/")) && path != "-" && !strings.Contains(path, `\`) && !(source.Table{From: path}).Database()
}
