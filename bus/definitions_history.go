package bus

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Version is an entry in an audience's history: its definition from one revision on.
type Version struct {
	Revision uint64    `json:"revision"`
	Version  uint64    `json:"version"` // the deleted version, if Change is "removed"
	Change   string    `json:"change" enum:"added,changed,removed"`
	At       time.Time `json:"at"`
	By       string    `json:"by,omitempty"` // the author, if known
	YAML     string    `json:"yaml,omitempty"`
}

// Versions is a page of an audience's history, latest first.
type Versions struct {
	Audience membership.AudienceKey `json:"audience"`
	Versions []Version              `json:"versions"`
	// Next is the value of before for the next page, or 0 if there is none.
	Next uint64 `json:"next"`
}

const (
	// manifestsAtOnce is how many revisions are read concurrently to find versions, and versionSearchMax
	// bounds the search for one page.
	manifestsAtOnce  = 16
	versionSearchMax = 2 * time.Second
)

// Versions returns an audience's latest versions before a revision; 0 starts at the newest. A page may have
// fewer than limit although more follow: every revision lists all audiences, so the search reads many that do
// not change this one.
func (d *Definitions) Versions(ctx context.Context, key membership.AudienceKey, before uint64, limit int) (*Versions, error) {
	head, err := d.head(ctx)
	if err != nil {
		return nil, err
	}
	if before == 0 || before > head.revision {
		before = head.revision + 1
	}
	later, err := d.lastEditManifest(ctx, before-1)
	if err == nil && later.Interim != nil {
		later, err = d.manifest(ctx, later.previousEdit())
	}
	if err != nil {
		return nil, err
	}
	out := &Versions{Audience: key, Versions: []Version{}}
	for began := time.Now(); later.Revision > 0 && len(out.Versions) < limit && time.Since(began) < versionSearchMax; {
		earlier, err := d.editsBefore(ctx, &later)
		if err != nil {
			return nil, err
		}
		for i := range earlier {
			v, changed := versionOf(key, &earlier[i], &later)
			if changed && len(out.Versions) >= limit {
				break
			}
			if changed {
				if err := d.describe(ctx, key, &v, &earlier[i], &later); err != nil {
					return nil, err
				}
				out.Versions = append(out.Versions, v)
			}
			later = earlier[i]
		}
	}
	if later.Revision > 0 {
		out.Next = later.Revision + 1
	}
	return out, nil
}

// Deletion is a definition as it was when a revision deleted it.
type Deletion struct {
	Definition *audience.Definition
	At         time.Time
}

// deletionEditsMax bounds the edits that [Definitions.RecentDeletions] searches.
const deletionEditsMax = 128

// RecentDeletions returns the definitions that the last edits up to a revision have deleted, latest first. It searches
// fewer edits if they are slow to read.
func (d *Definitions) RecentDeletions(ctx context.Context, revision uint64) ([]Deletion, error) {
	later, err := d.lastEditManifest(ctx, revision)
	if err != nil {
		return nil, err
	}
	var found []Deletion
	var entries []ManifestEntry
	searched := 0
	for began := time.Now(); later.Revision > 0 && searched < deletionEditsMax && time.Since(began) < versionSearchMax; {
		batch, err := d.editsBefore(ctx, &later)
		if err != nil {
			return nil, err
		}
		searched += len(batch)
		for _, earlier := range batch {
			for _, e := range earlier.Audiences {
				if _, kept := later.entry(e.Key); !kept {
					found = append(found, Deletion{At: later.StoredAt()})
					entries = append(entries, e)
				}
			}
			later = earlier
		}
	}
	definitions, err := d.load(ctx, entries)
	if err != nil {
		return nil, err
	}
	for i := range found {
		found[i].Definition = definitions[i]
	}
	return found, nil
}

// editsBefore reads one or more of the edits that precede another, latest first. The last may be revision 0.
func (d *Definitions) editsBefore(ctx context.Context, edit *Manifest) ([]Manifest, error) {
	if edit.previous == 0 {
		return d.manifestsBelow(ctx, edit.Revision)
	}
	m, err := d.manifest(ctx, edit.previous) // loads lie between the edits, so a batch would read mostly loads
	return []Manifest{m}, err
}

// manifestsBelow reads a batch of the revisions before one, latest first, without loads and interim revisions.
// The last may be revision 0.
func (d *Definitions) manifestsBelow(ctx context.Context, revision uint64) ([]Manifest, error) {
	count := int(min(manifestsAtOnce, revision))
	all, err := parallel.Map(count, count, func(i int) (Manifest, error) { return d.manifest(ctx, revision-1-uint64(i)) })
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(m Manifest) bool { return m.Interim != nil || m.isLoad() }), nil
}

// UnchangedSince returns the revision since which an audience has had the definition that it has in m. It searches no
// further back than floor.
func (d *Definitions) UnchangedSince(ctx context.Context, m *Manifest, key membership.AudienceKey, floor uint64) (uint64, error) {
	wanted, _ := m.entry(key)
	for later := m; ; {
		if later.LastEdit() <= floor {
			return min(floor, m.Revision), nil
		}
		earlier, err := d.manifest(ctx, later.previousEdit())
		if err != nil {
			return 0, err
		}
		if found, _ := earlier.entry(key); found != wanted {
			return later.LastEdit(), nil
		}
		later = &earlier
	}
}

func (m *Manifest) entry(key membership.AudienceKey) (ManifestEntry, bool) {
	i, found := slices.BinarySearchFunc(m.Audiences, key, func(e ManifestEntry, key membership.AudienceKey) int { return cmp.Compare(e.Key, key) })
	if !found {
		return ManifestEntry{}, false
	}
	return m.Audiences[i], true
}

// versionOf returns how a revision changed an audience, and whether it did.
func versionOf(key membership.AudienceKey, before, after *Manifest) (Version, bool) {
	was, there := before.entry(key)
	is, still := after.entry(key)
	v := Version{Revision: after.Revision, Version: is.Version, At: time.UnixMilli(after.storedAt).UTC()}
	switch {
	case there && !still:
		v.Version, v.Change = was.Version, "removed"
	case still && !there:
		v.Change = "added"
	case is != was:
		v.Change = "changed"
	}
	return v, v.Change != ""
}

// describe adds the author and the source text to a version.
func (d *Definitions) describe(ctx context.Context, key membership.AudienceKey, v *Version, before, after *Manifest) error {
	e, there := after.entry(key)
	if !there {
		e, _ = before.entry(key)
	}
	if _, err := (&Records{d, authorKey}).GetJSON(ctx, strconv.FormatUint(v.Revision, 10), &v.By); err != nil {
		return err
	}
	var written Written
	if r, err := (&Records{d, writtenKey}).GetJSON(ctx, e.Digest, &written); err != nil || r.Data != nil {
		v.YAML = written.Text
		return err
	}
	defs, err := d.load(ctx, []ManifestEntry{e})
	if err == nil {
		v.YAML, err = defs[0].YAML()
	}
	return err
}

// authorKey is the prefix of the records of revisions' authors.
const authorKey = "by."

// Sign records a revision's author. It does not affect evaluation.
func (d *Definitions) Sign(ctx context.Context, revision uint64, by string) error {
	if by == "" {
		return nil
	}
	data, err := json.Marshal(by)
	if err != nil {
		return fmt.Errorf("revision %d: %w", revision, err)
	}
	return d.overwrite(ctx, authorKey+strconv.FormatUint(revision, 10), data)
}

// Newest returns the newest revision; 0 is before the first.
func (d *Definitions) Newest(ctx context.Context) (uint64, error) {
	head, err := d.head(ctx)
	return head.revision, err
}

// sizesKey is the record of recent audience sizes. Its format is up to the caller.
const sizesKey = "sizes"

// KeepSizes stores the recent audience sizes. They do not affect evaluation.
func (d *Definitions) KeepSizes(ctx context.Context, data []byte) error {
	return d.overwrite(ctx, sizesKey, data)
}

// Sizes returns the data last stored by KeepSizes, or nil.
func (d *Definitions) Sizes(ctx context.Context) ([]byte, error) {
	m, err := d.get(ctx, sizesKey)
	if err != nil || m == nil {
		return nil, err
	}
	return m.Data, nil
}

// Edit is a version of an audience, and when it was stored.
type Edit struct {
	ManifestEntry
	At time.Time
}

// Edits calls visit for each edit after a revision, in order, with the versions that the edit added.
func (d *Definitions) Edits(ctx context.Context, after uint64, visit func(revision uint64, edits []Edit)) error {
	newest, err := d.LastEdit(ctx)
	if err != nil || newest <= after {
		return err
	}
	before, err := d.manifest(ctx, after)
	for err == nil && before.Revision < newest {
		var some []Manifest
		some, err = d.editsAfter(ctx, &before, newest)
		for _, m := range slices.Backward(some) {
			if m.Revision <= before.Revision {
				continue
			}
			var edits []Edit
			change := difference(before, m)
			for _, e := range slices.Concat(change.Added, change.Changed) {
				edits = append(edits, Edit{e, m.StoredAt()})
			}
			visit(m.Revision, edits)
			before = m
		}
	}
	return err
}

// editsAfter reads a batch of revisions that includes the next edit after one, latest first. It does not read beyond
// newest, which is a later edit.
func (d *Definitions) editsAfter(ctx context.Context, m *Manifest, newest uint64) ([]Manifest, error) {
	first := m.Revision + 1
	if len(m.Models) > 0 { // loads may follow
		next, err := d.NextEdit(ctx, m.Revision)
		if err != nil {
			return nil, err
		}
		first = max(first, next)
	}
	return d.manifestsBelow(ctx, min(first+manifestsAtOnce, newest+1))
}

// Carried returns the fields that a version carries. It returns none if this build cannot
// parse the version.
func (d *Definitions) Carried(ctx context.Context, e ManifestEntry) ([]audience.Carried, error) {
	docs, err := d.getContent(ctx, docKey, []string{e.Digest})
	if err != nil {
		return nil, err
	}
	if parsed, _ := audience.Parse(string(e.Key), docs[0]); len(parsed) == 1 {
		return parsed[0].Carry, nil
	}
	return nil, nil
}

// Written is a definition's source text, with its comments and layout. It does not affect evaluation.
type Written struct {
	Text string    `json:"text"`
	By   string    `json:"by,omitempty"` // the author's account; empty without authentication
	At   time.Time `json:"at"`
}

// writtenKey is the prefix of source texts. Each is stored under its definition's digest, so changing only a
// comment needs no new version.
const writtenKey = "text."

// Keep stores a definition's source text, replacing that of an equivalent definition.
func (d *Definitions) Keep(ctx context.Context, def *audience.Definition, w Written) error {
	data, err := json.Marshal(w)
	if err != nil {
		return fmt.Errorf("the text of %s: %w", def.Audience, err)
	}
	return d.overwrite(ctx, writtenKey+def.Digest(), data)
}

// Written returns a definition's source text, or false if none is stored.
func (d *Definitions) Written(ctx context.Context, def *audience.Definition) (w Written, kept bool, err error) {
	r, err := (&Records{d, writtenKey}).GetJSON(ctx, def.Digest(), &w)
	if err != nil {
		err = fmt.Errorf("the text of %s: %w", def.Audience, err)
	}
	return w, r.Data != nil, err
}
