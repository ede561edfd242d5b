package bus

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/broker/logform"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Manifest is one revision of all audiences. It is immutable.
type Manifest struct {
	Revision uint64 `json:"revision"`
	// Evaluation is the revision's level: see [Manifest.Level]. Up to 22, it is the evaluation version of the
	// build that wrote it.
	Evaluation int `json:"evaluation"`
	// Digest is the SHA-256 of everything that affects evaluation, except the models' rows. So equal sets of
	// definitions have equal digests.
	Digest    string          `json:"digest"`
	Audiences []ManifestEntry `json:"audiences,omitempty"` // by key
	// PlaceholderIDs replace the default list, unless they are nil: see [Manifest.Placeholders].
	PlaceholderIDs []string `json:"placeholders,omitzero"`
	// ForgetAnonymous is the retention of anonymous visitors. With 0 they expire like other users.
	ForgetAnonymous audience.Millis `json:"forgetAnonymous,omitempty"`
	// ForgetBlank is the shorter retention of anonymous visitors whose state no definition can use. 0 is none.
	ForgetBlank audience.Millis `json:"forgetBlank,omitempty"`
	// Channels lists what steps need of the stored channels, by name.
	Channels []rules.Channel `json:"channels,omitempty"`
	// Models has an entry for each declared model, by name. [Definitions.Rows] reads its rows.
	Models []model.Stored `json:"models,omitempty"`
	// Interim is set if the revision only activates a pause or deletion ahead of pending edits.
	Interim *Interim `json:"interim,omitempty"`

	storedAt int64              // when it was stored, Unix milliseconds
	sessions rules.OpenSessions // at that time

	edit     uint64 // of a load: see [Manifest.LastEdit]; 0 for an edit
	news     bool   // of a load
	previous uint64 // the edit before the last edit, if loads lie between them; otherwise 0
}

// StoredAt returns when the revision was stored, by the servers' clock.
func (m *Manifest) StoredAt() time.Time { return time.UnixMilli(m.storedAt) }

// fixesReach reports whether the revision's backfill has [rules.Reach.Fixed].
func (m *Manifest) fixesReach() bool {
	const firstEvaluation = 18
	return m.Evaluation >= firstEvaluation
}

// Scopes returns the names of the revision's entities.
func (m *Manifest) Scopes() membership.Scopes { return m.namesOf(audience.KindEntity) }

func (m *Manifest) namesOf(wanted string) (names []string) {
	for _, e := range m.Audiences {
		if kind, name := audience.SplitKey(e.Key); kind == wanted {
			names = append(names, name)
		}
	}
	return names
}

// ManifestEntry is one definition of a revision. Version grows by one whenever
// Digest, that of the definition's canonical form, changes.
type ManifestEntry struct {
	Key     membership.AudienceKey `json:"key"`
	Version uint64                 `json:"version"`
	Digest  string                 `json:"digest"`
}

// manifestRecord is the stored form of a manifest. A large one lists its audiences in parts, each stored
// under its digest, so that no record exceeds the message size.
type manifestRecord struct {
	Manifest
	Parts []string `json:"parts,omitempty"`
	// Then is the record of the next revision, if this is an interim one.
	Then json.RawMessage `json:"then,omitempty"`
	// Sessions bounds the revision's backfill.
	Sessions rules.OpenSessions `json:"sessions,omitzero"`
	// Previous is the edit before this one, if loads lie between them.
	Previous uint64 `json:"previous,omitempty"`
	// Edit is set in the record of a load, which leaves the definitions, settings and columns to that revision's.
	Edit uint64 `json:"edit,omitempty"`
	News bool   `json:"news,omitempty"`
}

// partMax is how many audiences one record lists.
const partMax = 2000

// The keys and key prefixes of the definitions bucket.
const (
	headKey     = logform.HeadKey
	revisionKey = "rev."
	docKey      = "doc."
	partKey     = "part."
)

func definitionSubject(key string) string { return bucketSubject(subject.BucketDefinitions, key) }

func digestOf(m *Manifest) string {
	h := sha256.New()
	fmt.Fprintf(h, "evaluation %d\n", m.Evaluation)
	for _, e := range m.Audiences {
		fmt.Fprintf(h, "%s %d %s\n", e.Key, e.Version, e.Digest)
	}
	if m.PlaceholderIDs != nil {
		fmt.Fprintf(h, "placeholders %q\n", m.PlaceholderIDs)
	}
	if m.ForgetAnonymous != 0 {
		fmt.Fprintf(h, "forget anonymous %d\n", m.ForgetAnonymous)
	}
	if m.ForgetBlank != 0 {
		fmt.Fprintf(h, "forget blank %d\n", m.ForgetBlank)
	}
	for _, c := range m.Channels {
		fmt.Fprintf(h, "channel %q %q %q %q\n", c.Name, c.Address, c.Consent, c.Region)
	}
	for _, stored := range m.Models {
		fmt.Fprintf(h, "model %q %q\n", stored.Name, stored.Columns)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// headRecord names the newest revision, and the installation's evaluation version or, from 22 on, its level.
type headRecord struct {
	Revision uint64 `json:"revision"`
	Digest   string `json:"digest"`
	// Initial is the level with which the installation was created, if that is above [level.Base].
	Initial int `json:"initial,omitempty"`
	// These are also read as a [logform.Takeover].
	Evaluation int           `json:"evaluation"`
	Ends       []logform.End `json:"legacyEnds,omitempty"`
	WholeEnds  []logform.End `json:"wholeEnds,omitempty"`
}

// headState is the newest revision, and the head record's own sequence.
type headState struct {
	revision   uint64
	evaluation int // 0 before anything was stored
	initial    int
	seq        uint64
	legacyEnds []logform.End
	wholeEnds  []logform.End
}

// isNew reports whether no node has taken the installation over, and no revision is stored.
func (h *headState) isNew() bool { return h.seq == 0 }

// initialEvaluation returns the evaluation of revision 0. Finalizing does not change it, so a replay of the log
// from before the first revision has the level that the nodes had then.
func (h *headState) initialEvaluation() int {
	if h.isNew() {
		return evaluationMax
	}
	return max(h.initial, rules.EvaluationVersion)
}

// readHead reads the head record, which may lag behind the newest revision.
func (d *Definitions) readHead(ctx context.Context) (headState, error) {
	var r headRecord
	m, err := d.get(ctx, headKey)
	if err == nil && m == nil {
		return headState{}, nil
	}
	if err == nil {
		err = json.Unmarshal(m.Data, &r)
	}
	if err != nil {
		return headState{}, fmt.Errorf("read the definitions' head: %w", err)
	}
	if r.Evaluation > evaluationMax {
		return headState{}, errNewer("the installation", r.Evaluation)
	}
	return headState{
		revision: r.Revision, evaluation: r.Evaluation, initial: r.Initial,
		seq: m.Seq, legacyEnds: r.Ends, wholeEnds: r.WholeEnds,
	}, nil
}

// errNewer refuses what a newer release has stored.
func errNewer(what string, evaluation int) error {
	return fmt.Errorf("%s has evaluation %d, this build reads up to %d: %w; use a newer build (see `usher version`)",
		what, evaluation, evaluationMax, ErrEvaluation)
}

// head finds the newest revision. It advances the head record if the writer of a later manifest stopped
// before doing so. The error wraps [ErrEvaluation] if a newer build has upgraded the installation.
func (d *Definitions) head(ctx context.Context) (headState, error) {
	for {
		h, err := d.readHead(ctx)
		if err != nil {
			return headState{}, err
		}
		later, err := d.get(ctx, revisionKey+strconv.FormatUint(h.revision+1, 10))
		if err != nil {
			return headState{}, err
		}
		if later == nil {
			return h, nil
		}
		var r manifestRecord
		if err := json.Unmarshal(later.Data, &r); err != nil {
			return headState{}, fmt.Errorf("revision %d: %w", h.revision+1, err)
		}
		if err := d.advancePast(ctx, h, &r); err != nil {
			return headState{}, err
		}
	}
}

// advancePast moves the head record to a stored revision, or to the one after it if that is an interim one.
func (d *Definitions) advancePast(ctx context.Context, from headState, r *manifestRecord) (err error) {
	m := r.Manifest
	if m.Interim != nil {
		if m, err = d.completeInterim(ctx, r); err != nil {
			return err
		}
	}
	_, err = d.advance(ctx, from, m) // after a conflict, the other writer has moved it at least as far
	return err
}

// advance moves the head record to m, unless it has changed.
func (d *Definitions) advance(ctx context.Context, from headState, m Manifest) (moved bool, err error) {
	next := headRecord{
		Revision: m.Revision, Digest: m.Digest, Initial: from.initial,
		Evaluation: max(m.Evaluation, from.evaluation), Ends: from.legacyEnds, WholeEnds: from.wholeEnds,
	}
	if from.isNew() && m.Level() > level.Base {
		next.Initial = m.Evaluation
	}
	data, err := json.Marshal(next)
	if err != nil {
		return false, fmt.Errorf("encode the definitions' head: %w", err)
	}
	r, err := retried(ctx, d.conn, "move the definitions' head", func() (jsclient.Ack, error) {
		return d.conn.client.Appends.Store(ctx, jsclient.Expecting(definitionSubject(headKey), data, from.seq))
	})
	if err != nil {
		return false, fmt.Errorf("move the definitions' head to revision %d: %w", m.Revision, err)
	}
	return !r.Refused(), nil
}

// publish stores the documents, and then the manifest if its revision number is free. It reports whether it
// was, in which case the plan's revision is active.
func (d *Definitions) publish(ctx context.Context, from headState, planned *plan) (bool, error) {
	planned.next.sessions = d.conn.OpenSessions(ctx)
	content := make(map[string][]byte, len(planned.docs))
	record, data, err := planned.encode(content, nil)
	if err == nil && planned.interim != nil {
		record, data, err = planned.interim.encode(content, data)
	}
	if err != nil {
		return false, fmt.Errorf("encode revision %d: %w", planned.next.Revision, err)
	}
	var writes []*nats.Msg
	for key, value := range content {
		writes = append(writes, jsclient.Expecting(definitionSubject(key), value, 0)) // a refusal means that the record exists
	}
	if err := d.conn.storeAll(ctx, d.conn.client.Appends, writes); err != nil {
		return false, fmt.Errorf("store the definitions: %w", err)
	}
	if err := d.hideAhead(ctx, planned); err != nil {
		return false, err
	}
	defer d.syncVisibility(ctx)
	stored, err := d.create(ctx, revisionKey+strconv.FormatUint(record.Revision, 10), data)
	if err != nil || !stored {
		return false, err
	}
	// The revision is active even if advancing the head fails: the next reader advances it.
	return true, d.advancePast(ctx, from, record)
}

// encode returns the plan's record and its JSON, and adds the records that it refers to to content.
func (p *plan) encode(content map[string][]byte, then []byte) (*manifestRecord, []byte, error) {
	record := &manifestRecord{Manifest: p.next, Then: then, Sessions: p.next.sessions, Previous: p.next.previous}
	for digest, doc := range p.docs {
		content[docKey+digest] = doc.Canonical()
	}
	if len(p.next.Audiences) > partMax {
		record.Audiences = nil
		for entries := range slices.Chunk(p.next.Audiences, partMax) {
			part, err := json.Marshal(entries)
			if err != nil {
				return nil, nil, err
			}
			sum := sha256.Sum256(part)
			digest := hex.EncodeToString(sum[:])
			content[partKey+digest] = part
			record.Parts = append(record.Parts, digest)
		}
	}
	data, err := json.Marshal(record)
	return record, data, err
}

// create stores a record unless its key exists, and reports whether it did. After a lost acknowledgement it
// reads the record to find out.
func (d *Definitions) create(ctx context.Context, key string, data []byte) (bool, error) {
	stored, doubt := false, false
	err := d.conn.retry(ctx, d.conn.cfg.Patience, "store "+key, func() error {
		r, err := d.conn.client.Appends.Store(ctx, jsclient.Expecting(definitionSubject(key), data, 0))
		if err != nil {
			doubt = true
			return err
		}
		stored = r.Error == nil
		return nil
	})
	if stored {
		return true, nil
	}
	if err == nil && !doubt { // refused at the first attempt
		return false, nil
	}
	m, err2 := d.get(ctx, key)
	if err2 == nil && m != nil {
		return string(m.Data) == string(data), nil
	}
	return false, fmt.Errorf("store %s: %w", key, errors.Join(err, err2))
}

// readRecord reads the record of a revision above 0.
func (d *Definitions) readRecord(ctx context.Context, revision uint64) (*manifestRecord, error) {
	m, err := d.get(ctx, revisionKey+strconv.FormatUint(revision, 10))
	if err == nil && m == nil {
		err = ErrNoRevision
	}
	if err != nil {
		return nil, fmt.Errorf("revision %d: %w", revision, err)
	}
	var r manifestRecord
	if err := json.Unmarshal(m.Data, &r); err != nil {
		return nil, fmt.Errorf("revision %d: %w", revision, err)
	}
	r.storedAt = m.Time.UnixMilli()
	return &r, nil
}

// manifest reads a revision; 0 is the one before the first.
func (d *Definitions) manifest(ctx context.Context, revision uint64) (Manifest, error) {
	if revision == 0 {
		return d.initialManifest(ctx)
	}
	r, err := d.readRecord(ctx, revision)
	if err != nil {
		return Manifest{}, err
	}
	if r.Edit > 0 {
		return d.joinLoad(ctx, r)
	}
	parts, err := d.getContent(ctx, partKey, r.Parts)
	if err != nil {
		return Manifest{}, fmt.Errorf("revision %d: %w", revision, err)
	}
	for _, part := range parts {
		var entries []ManifestEntry
		if err := json.Unmarshal(part, &entries); err != nil {
			return Manifest{}, fmt.Errorf("revision %d: %w", revision, err)
		}
		r.Audiences = append(r.Audiences, entries...)
	}
	if r.Evaluation > evaluationMax {
		return Manifest{}, errNewer(fmt.Sprintf("revision %d", revision), r.Evaluation)
	}
	if _, err := placeholdersOf(r.PlaceholderIDs); err != nil {
		return Manifest{}, fmt.Errorf("revision %d: %w", revision, err)
	}
	r.sessions, r.previous = r.Sessions, r.Previous
	return r.Manifest, nil
}

// load returns the entries' definitions, in order. They are shared and must not be modified.
func (d *Definitions) load(ctx context.Context, entries []ManifestEntry) ([]*audience.Definition, error) {
	before, _ := d.conn.definitions.Load().(map[string]*audience.Definition)
	var missing []ManifestEntry
	var digests []string // of missing
	now := make(map[string]*audience.Definition, len(entries))
	for _, e := range entries {
		now[e.Digest] = before[e.Digest]
		if now[e.Digest] == nil {
			missing = append(missing, e)
			digests = append(digests, e.Digest)
		}
	}
	docs, err := d.getContent(ctx, docKey, digests)
	if err != nil {
		return nil, err
	}
	for i, e := range missing {
		parsed, err := audience.Parse(string(e.Key), docs[i]) // it may be older than a limit of rules.Parse
		if err == nil && len(parsed) != 1 {
			err = fmt.Errorf("%d documents, expected 1", len(parsed))
		}
		if err != nil {
			return nil, fmt.Errorf("stored definition of %s: %w", e.Key, err)
		}
		now[e.Digest] = parsed[0]
	}
	d.conn.definitions.Store(now)
	defs := make([]*audience.Definition, len(entries))
	for i, e := range entries {
		defs[i] = now[e.Digest]
	}
	return defs, nil
}

// getContent reads records by their digests, in that order.
func (d *Definitions) getContent(ctx context.Context, prefix string, digests []string) ([][]byte, error) {
	var failed atomic.Bool // spares the attempt's other reads their timeouts
	get := func(i int) ([]byte, error) {
		if failed.Load() {
			return nil, nil
		}
		m, err := d.conn.getLast(ctx, subject.BucketDefinitions, prefix+digests[i])
		if err != nil {
			failed.Store(true)
			return nil, fmt.Errorf("read the definitions: %w", err)
		}
		if m == nil {
			return nil, fmt.Errorf("read %s%s: not found", prefix, digests[i])
		}
		return m.Data, nil
	}
	return retried(ctx, d.conn, "read definitions", func() ([][]byte, error) {
		failed.Store(false)
		return parallel.Map(len(digests), jsclient.APIMax, get)
	})
}

func (d *Definitions) get(ctx context.Context, key string) (*jsclient.Message, error) {
	m, err := retried(ctx, d.conn, "read "+key, func() (*jsclient.Message, error) {
		return d.conn.getLast(ctx, subject.BucketDefinitions, key)
	})
	if jsclient.IsCode(err, jsclient.CodeNoStream) {
		return nil, fmt.Errorf("%w; `usher serve` creates one", ErrNotInstalled)
	}
	return m, err
}
