package destination

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/rules/audience"
)

// A transition has the field names of its audience's version, and a map may be older or newer
// than that. If the version lacks a name that the map reads, the field with the same value
// is read in its place.

// historyFreshFor bounds how long a recreated audience is mistaken for the deleted one.
const historyFreshFor = time.Second

// history is the versions of all audiences. A node reads it when a destination first needs it.
type history struct {
	definitions *bus.Definitions

	mu       sync.Mutex
	revision uint64
	versions map[usher.AudienceKey][]*version // the oldest first
}

type version struct {
	bus.Edit
	loaded bool
	fields []field
}

// field is a carried field. Its value is in canonical form.
type field struct {
	name, value            string
	fromPages, trustedOnly bool
}

func (v *version) field(name string) *field {
	if i := slices.IndexFunc(v.fields, func(f field) bool { return f.name == name }); i >= 0 {
		return &v.fields[i]
	}
	return nil
}

func (h *history) refresh(ctx context.Context) error {
	return h.definitions.Edits(ctx, h.revision, func(revision uint64, edits []bus.Edit) {
		h.revision = revision
		for _, e := range edits {
			h.versions[e.Key] = append(h.versions[e.Key], &version{Edit: e})
		}
	})
}

// versionOf returns a transition's version, or nil. A recreated audience repeats the numbers.
func (h *history) versionOf(r *record) (found *version) {
	for _, v := range h.versions[r.Audience] {
		if v.Version == r.Version && (found == nil || !v.At.After(r.stored)) {
			found = v
		}
	}
	return found
}

func (h *history) load(ctx context.Context, v *version) error {
	if v.loaded {
		return nil
	}
	carry, err := h.definitions.Carried(ctx, v.ManifestEntry)
	for _, c := range carry {
		v.fields = append(v.fields, field{c.Name, audience.CanonicalCondition(c.Value), c.FromPages, c.TrustedOnly})
	}
	v.loaded = err == nil
	return err
}

// nameIn returns a field's name in a version, or the empty string, and whether any version of the audience
// has the given name.
func (h *history) nameIn(ctx context.Context, v *version, name string) (own string, known bool, err error) {
	if err := h.load(ctx, v); err != nil || v.field(name) != nil {
		return name, true, err
	}
	for _, other := range slices.Backward(h.versions[v.Key]) {
		if err := h.load(ctx, other); err != nil {
			return "", false, err
		}
		wanted := other.field(name)
		if wanted == nil {
			continue
		}
		known = true
		for _, f := range v.fields {
			switch {
			case f.value != wanted.value:
			case f.fromPages == wanted.fromPages && f.trustedOnly == wanted.trustedOnly:
				return f.name, true, nil
			case other.field(f.name) == nil: // side by side, they would be two fields that trust different senders
				own = f.name
			}
		}
		if own != "" {
			break
		}
	}
	return own, known, nil
}

// renamer gives transitions the field names that one destination reads. It is nil for a
// webhook, which may not read definitions, and for a destination that reads no field.
type renamer struct {
	history      *history
	reads        []string
	addresses    []outbound.Address
	allAudiences bool
	refreshed    time.Time // guarded by history.mu
}

// mapped is a sender with formulas.
type mapped interface {
	FieldsRead() []string
	Addresses() []outbound.Address
}

func newRenamer(h *history, cfg *Config) *renamer {
	sender, ok := cfg.Sender.(mapped)
	if !ok || len(sender.FieldsRead()) == 0 {
		return nil
	}
	return &renamer{history: h, reads: sender.FieldsRead(), addresses: sender.Addresses(), allAudiences: cfg.Destination.Audience == usher.AllAudiences}
}

// resolve is [history.nameIn] for a transition. One of an unknown version keeps its names.
func (n *renamer) resolve(ctx context.Context, r *record, name string) (own string, known bool, err error) {
	h := n.history
	h.mu.Lock()
	defer h.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	v := h.versionOf(r)
	if v == nil || time.Since(n.refreshed) > historyFreshFor {
		if err := h.refresh(ctx); err != nil {
			return "", false, fmt.Errorf("read the versions of %s: %w", r.Audience, err)
		}
		v, n.refreshed = h.versionOf(r), time.Now()
	}
	if v == nil {
		return name, false, nil
	}
	return h.nameIn(ctx, v, name)
}

// rename adds the names that the destination reads to a transition's data.
func (n *renamer) rename(ctx context.Context, r *record) error {
	if n == nil || r == nil {
		return nil
	}
	data := r.carried()
	size := len(data)
	for _, name := range n.reads {
		if size == 0 || data[name] != nil {
			continue
		}
		own, _, err := n.resolve(ctx, r, name)
		if err != nil {
			return err
		}
		if value, ok := data[own]; ok {
			data[name] = value
		}
	}
	if len(data) > size {
		r.data = r.withData(data)
	}
	return nil
}

// reader returns a reader that renames.
func (n *renamer) reader(read reader) reader {
	return func(ctx context.Context, q query) (*record, error) {
		r, err := read(ctx, q)
		if err != nil {
			return nil, err
		}
		return r, n.rename(ctx, r)
	}
}

// uncarried returns the address field that a transition's version lacks under any name, if that
// explains why it has no address. An entry without data was never sent, so its exit is not due.
func (n *renamer) uncarried(ctx context.Context, r *record) (name string, err error) {
	if n == nil {
		return "", nil
	}
	exit := r.Type == usher.Exited
	r = cmp.Or(r.entry, r)
	if exit && len(r.carried()) == 0 {
		return "", nil
	}
	some := false
	for _, address := range n.addresses {
		for _, read := range address.Reads {
			own, known, err := n.resolve(ctx, r, read.Name)
			switch {
			case err != nil:
				return "", err
			case own != "":
				some = true
			case !known && n.allAudiences: // the map is for other audiences
			case !read.Optional:
				return read.Name, nil
			default:
				name = read.Name
			}
		}
	}
	if some {
		return "", nil
	}
	return name, nil
}

// withData returns a transition's body with other data.
func (r *record) withData(data carried) []byte {
	var fields map[string]json.RawMessage
	if json.Unmarshal(r.data, &fields) != nil || fields == nil {
		return r.data // it fails when it is encoded
	}
	fields["data"], _ = json.Marshal(data) // cannot fail: both were decoded
	body, _ := json.Marshal(fields)
	return body
}
