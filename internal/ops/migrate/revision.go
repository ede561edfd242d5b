package migrate

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// manifestPartMax is how many audiences one stored record lists.
const manifestPartMax = 2000

type manifest struct {
	bus.Manifest
	Parts []string `json:"parts,omitempty"`
}

// revision is one set of definitions. Its number and its audiences' versions are
// kept, because logs, snapshots and transitions refer to them.
type revision struct {
	manifest  manifest
	documents []*document // in the order of manifest.Audiences
	err       error       // why it cannot be used

	// Set by compile.
	stored, current *rules.RuleSet // for targetEvaluation and for this build
	conditions      map[uint64]*condition
}

// condition is today's form of a condition that has state.
type condition struct {
	audience.Condition
	id        uint64
	audiences []membership.AudienceKey
}

// revision returns a compiled revision.
func (m *migration) revision(n uint64) (*revision, error) {
	if n >= uint64(len(m.revisions)) {
		return nil, fmt.Errorf("revision %d of the definitions is missing", n)
	}
	r := m.revisions[n]
	if r.err == nil && r.current == nil {
		r.err = r.compile()
	}
	if r.err != nil {
		return nil, fmt.Errorf("%w: revision %d: %w", ErrDefinition, n, r.err)
	}
	return r, nil
}

func (r *revision) compile() (err error) {
	var all []audience.Versioned
	r.conditions = map[uint64]*condition{}
	for i, d := range r.documents {
		all = append(all, audience.Versioned{Definition: d.Definition, Version: r.manifest.Audiences[i].Version})
		for _, old := range slices.Sorted(maps.Keys(d.stateful)) {
			if r.conditions[old] == nil {
				r.conditions[old] = &condition{Condition: d.stateful[old], id: hash(audience.CanonicalCondition(d.stateful[old]))}
			}
			r.conditions[old].audiences = append(r.conditions[old].audiences, d.Audience)
		}
	}
	if r.stored, err = rules.CompileFor(targetEvaluation, r.manifest.Revision, all); err != nil {
		return err
	}
	r.current, err = rules.CompileAt(rules.EvaluationVersion, level.Base, r.manifest.Revision, all)
	return err
}

// convertDefinitions rewrites every revision, and reports on the newest.
func (m *migration) convertDefinitions(ctx context.Context) error {
	m.revisions = []*revision{{}}
	m.revisions[0].manifest.Digest = manifestDigest(nil)
	documents := map[string]*document{} // by old digest
	for n := 1; ; n++ {
		r, err := m.readRevision(ctx, n)
		if err != nil {
			return fmt.Errorf("revision %d: %w", n, err)
		}
		if r == nil {
			break
		}
		if err := m.convertRevision(ctx, r, documents); err != nil {
			return fmt.Errorf("revision %d: %w", n, err)
		}
		m.revisions = append(m.revisions, r)
	}
	head, err := m.revision(uint64(len(m.revisions) - 1))
	if err != nil {
		return err
	}
	m.report.Audiences = len(head.documents)
	for _, f := range generalFindings() {
		m.report.add(f, "")
	}
	for _, d := range head.documents {
		for _, f := range d.findings {
			if f.Code != "lists" && f.Code != "dotted_names" { // nearly every audience has these
				f.Audience = d.Audience
			}
			m.report.add(f, "")
		}
	}
	return nil
}

// readRevision returns nil after the newest one.
func (m *migration) readRevision(ctx context.Context, n int) (*revision, error) {
	r := &revision{}
	found, err := m.getJSON(ctx, subject.BucketDefinitions, "rev."+strconv.Itoa(n), &r.manifest)
	if err != nil || !found {
		return nil, err
	}
	if r.manifest.Evaluation != sourceEvaluation {
		return nil, fmt.Errorf("%w: it has evaluation %d", ErrSource, r.manifest.Evaluation)
	}
	for _, digest := range r.manifest.Parts {
		var entries []bus.ManifestEntry
		if found, err := m.getJSON(ctx, subject.BucketDefinitions, "part."+digest, &entries); !found {
			return nil, errors.Join(fmt.Errorf("part %s is missing", digest), err)
		}
		r.manifest.Audiences = append(r.manifest.Audiences, entries...)
	}
	return r, nil
}

// convertRevision stores the revision again if one of its definitions changes. One that
// cannot be converted fails the migration only if something still uses it.
func (m *migration) convertRevision(ctx context.Context, r *revision, documents map[string]*document) error {
	entries := slices.Clone(r.manifest.Audiences)
	for i, e := range entries {
		d := documents[e.Digest]
		if d == nil {
			stored, err := m.get(ctx, subject.BucketDefinitions, "doc."+e.Digest)
			if err != nil {
				return err
			}
			if d, err = rewrite(string(e.Key), stored); err != nil {
				r.err = fmt.Errorf("audience %s: %w", e.Key, err)
				m.report.add(Finding{Kind: Lost, Code: "old_version", Audience: e.Key, Message: fmt.Sprintf("version %d is no longer valid and cannot be shown or restored", e.Version)}, "")
				continue
			}
			if err := m.put(ctx, subject.BucketDefinitions, "doc."+d.Digest(), d.Canonical(), nil); err != nil {
				return err
			}
			documents[e.Digest] = d
		}
		entries[i].Digest, r.documents = d.Digest(), append(r.documents, d)
	}
	if slices.Equal(entries, r.manifest.Audiences) {
		return nil
	}
	m.report.add(Finding{Kind: Lost, Code: "version_times", Message: "`usher history` dates revisions with a rewritten definition to this migration"}, "")
	r.manifest.Audiences = entries
	r.manifest.Digest = manifestDigest(entries)
	r.manifest.Parts = nil
	return m.putManifest(ctx, r.manifest)
}

func (m *migration) putManifest(ctx context.Context, record manifest) error {
	if entries := record.Audiences; len(entries) > manifestPartMax {
		record.Audiences = nil
		for part := range slices.Chunk(entries, manifestPartMax) {
			data, err := json.Marshal(part)
			if err != nil {
				return err
			}
			digest := fmt.Sprintf("%x", sha256.Sum256(data))
			if err := m.put(ctx, subject.BucketDefinitions, "part."+digest, data, nil); err != nil {
				return err
			}
			record.Parts = append(record.Parts, digest)
		}
	}
	return m.putJSON(ctx, subject.BucketDefinitions, "rev."+strconv.FormatUint(record.Revision, 10), record)
}

func manifestDigest(entries []bus.ManifestEntry) string {
	h := sha256.New()
	fmt.Fprintf(h, "evaluation %d\n", sourceEvaluation)
	for _, e := range entries {
		fmt.Fprintf(h, "%s %d %s\n", e.Key, e.Version, e.Digest)
	}
	return hex.EncodeToString(h.Sum(nil))
}
