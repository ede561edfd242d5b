package control

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/bus"
)

const (
	keyNameMax = 64
	kindKey    = "key"
)

// SavedKey is a write key that was just created or updated.
type SavedKey struct {
	*bus.WriteKey
	Value    string   // of a new key; it cannot be read again
	Defaults []string // a sentence for each default that a new key has
	Warnings []string
}

// CreateKey stores a write key. It has the options of [KeyDefaults], after edit has changed them.
func (s *Service) CreateKey(ctx context.Context, actor Actor, name string, public bool, edit func(*bus.WriteKey)) (*SavedKey, error) {
	if err := s.conn.Records(auditKind).Permitted(ctx); err != nil { // a denied read would only time out
		return nil, err
	}
	at, err := s.conn.Definitions().Level(ctx)
	if err != nil {
		return nil, err
	}
	key := KeyDefaults(at, public)
	key.Name = name
	edit(key)
	if err := cmp.Or(CheckKey(key), checkKeyLevel(key, at)); err != nil {
		return nil, err
	}
	existing, err := s.conn.WriteKeys().List(ctx)
	if err != nil {
		return nil, err
	}
	defaults := KeyDefaults(at, public)
	saved := &SavedKey{
		WriteKey: key, Defaults: defaultNotes(key, defaults, existing),
		Warnings: s.keyWarnings(ctx, &bus.WriteKey{Background: defaults.Background}, key),
	}
	if marksIdentify(key) {
		saved.Warnings = append(saved.Warnings, s.backgroundWarnings(ctx)...)
	}
	entry := oneItem("keys.create", Item{Kind: kindKey, Name: name, Change: Added}, "server key")
	if public {
		entry.Detail = "public key"
	}
	err = s.Audited(ctx, actor, entry, func() error {
		saved.Value, err = s.conn.WriteKeys().Create(context.WithoutCancel(ctx), key)
		return err
	})
	return saved, err
}

// UpdateKey lets edit change the options of a write key, and returns the result.
func (s *Service) UpdateKey(ctx context.Context, actor Actor, name string, edit func(*bus.WriteKey)) (*SavedKey, error) {
	keys, err := s.keysNamed(ctx, name)
	if err != nil {
		return nil, err
	}
	at, err := s.conn.Definitions().Level(ctx)
	if err != nil {
		return nil, err
	}
	entry := oneItem("keys.update", Item{Kind: kindKey, Name: name, Change: Changed}, "")
	change := func(key *bus.WriteKey) error {
		before := *key
		edit(key)
		entry.Detail = cmp.Or(changedOptions(&before, key), entry.Detail)
		return cmp.Or(CheckKey(key), checkKeyLevel(key, at))
	}
	old := keys[0]
	for i := range keys {
		if err := change(&keys[i]); err != nil {
			return nil, err
		}
	}
	saved := &SavedKey{WriteKey: &keys[0], Warnings: s.keyWarnings(ctx, &old, &keys[0])}
	if marksIdentify(saved.WriteKey) && !marksIdentify(&old) {
		saved.Warnings = append(saved.Warnings, s.backgroundWarnings(ctx)...)
	}
	if entry.Detail == "" {
		return saved, nil
	}
	err = s.Audited(ctx, actor, entry, func() error {
		saved.WriteKey, err = s.conn.WriteKeys().Update(context.WithoutCancel(ctx), name, change)
		return err
	})
	return saved, err
}

// changedOptions names the options in which two keys differ.
func changedOptions(a, b *bus.WriteKey) string {
	var names []string
	for name, same := range map[string]bool{
		"origins": slices.Equal(a.Origins, b.Origins), "rate": a.Rate == b.Rate,
		"parseUserAgent": a.ParseUserAgent == b.ParseUserAgent, "dropCrawlers": a.DropCrawlers == b.DropCrawlers,
		"serverOnly": slices.Equal(a.ServerOnly, b.ServerOnly), "consent": slices.Equal(a.Consent, b.Consent),
		"deduplicateBy": a.DeduplicateBy == b.DeduplicateBy, "serverOnlyTraits": slices.Equal(a.ServerOnlyTraits, b.ServerOnlyTraits),
		"dropEchoes": a.DropEchoes == b.DropEchoes, "copyTimezone": a.CopyTimezone == b.CopyTimezone,
		"background": slices.Equal(a.Background, b.Background),
	} {
		if !same {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// RevokeKey deletes a write key, given by its name or its value. Only the name is recorded.
func (s *Service) RevokeKey(ctx context.Context, actor Actor, nameOrValue string) error {
	name := nameOrValue
	_, err := s.keysNamed(ctx, name)
	if CodeOf(err) == CodeNotFound {
		var key *bus.WriteKey
		if key, err = s.conn.WriteKeys().Find(ctx, nameOrValue); err == nil {
			name = key.Name
		}
	}
	if err != nil {
		return err
	}
	return s.Audited(ctx, actor, oneItem("keys.revoke", Item{Kind: kindKey, Name: name, Change: Removed}, ""), func() error {
		return s.conn.WriteKeys().Revoke(context.WithoutCancel(ctx), nameOrValue)
	})
}

// keysNamed returns at least one key. Only earlier releases could give a name to several.
func (s *Service) keysNamed(ctx context.Context, name string) ([]bus.WriteKey, error) {
	all, err := s.conn.WriteKeys().List(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(key bus.WriteKey) bool { return key.Name != name })
	if len(all) == 0 {
		return nil, bus.ErrNoKey
	}
	return all, nil
}

// CheckKey validates a write key's name and options. The error is a [*FieldError].
func CheckKey(key *bus.WriteKey) error {
	switch {
	case key.Name == "" || len(key.Name) > keyNameMax:
		return &FieldError{"name", fmt.Sprintf(": want 1 to %d bytes", keyNameMax)}
	case key.Rate < 0:
		return &FieldError{"rate", fmt.Sprintf(" %d: want at least 0", key.Rate)}
	case len(key.ServerOnly) > 0 && !key.Public:
		return &FieldError{"serverOnly", " applies to public keys: a server key may send every event"}
	case slices.Contains(key.ServerOnly, ""):
		return &FieldError{"serverOnly", ": want the name of an event"}
	case len(key.ServerOnlyTraits) > 0 && !key.Public:
		return &FieldError{"serverOnlyTraits", " applies to public keys: a server key may set every trait"}
	case len(key.Background) > 0 && key.Public:
		return &FieldError{"background", " applies to server keys: a page or app can send context.active itself"}
	case slices.Contains(key.Consent, ""):
		return &FieldError{"consent", ": want the name of a consent category"}
	case key.DeduplicateBy != "" && !isPropertyPath(key.DeduplicateBy):
		return &FieldError{"deduplicateBy", fmt.Sprintf(` %.80q: want the name of one property, such as order_id or order.id, without "properties."`, key.DeduplicateBy)}
	}
	if err := CheckBackground(key.Background); err != nil {
		return err
	}
	for _, path := range key.ServerOnlyTraits {
		if !IsTraitPattern(path) {
			const want = `want one trait, such as status or account.tier, without "traits." or outer spaces; a * may only end it`
			return &FieldError{"serverOnlyTraits", fmt.Sprintf(" %.80q: %s", path, want)}
		}
	}
	for _, origin := range key.Origins {
		u, err := url.Parse(strings.Replace(origin, "://*.", "://", 1))
		if err != nil || u.Scheme == "" || u.Host == "" || u.Host != strings.ToLower(u.Host) || u.Path != "" || strings.Contains(u.Host, "*") {
			return &FieldError{"origins", fmt.Sprintf(" %q: want a scheme and a lowercase host without a path, such as https://shop.example or https://*.shop.example", origin)}
		}
	}
	return nil
}

// CheckBackground refuses the names of background calls that would silently match nothing. The error is a [*FieldError].
func CheckBackground(names []string) error {
	for _, name := range names {
		joined := strings.HasPrefix(name, backgroundIdentify+",") || strings.HasSuffix(name, ","+backgroundIdentify)
		if name == "" || joined || strings.Contains(strings.TrimSuffix(name, "*"), "*") {
			return &FieldError{"background", fmt.Sprintf(" %.80q: want identify, group or the name of one event; a * may only end it", name)}
		}
	}
	return nil
}

// IsTraitPattern reports whether text may be among a key's server-only traits. It refuses the likely mistakes, which
// would silently lock nothing.
func IsTraitPattern(text string) bool {
	return isPropertyPath(text) && !strings.Contains(strings.TrimSuffix(text, "*"), "*")
}

// isPropertyPath reports whether text is one path that starts at an event's properties.
func isPropertyPath(text string) bool {
	const pathMax = 256
	names := strings.Split(text, ".")
	return len(text) <= pathMax && text == strings.TrimSpace(text) && !strings.ContainsAny(text, `,"\`) && !slices.Contains(names, "") &&
		(len(names) == 1 || !slices.Contains([]string{"properties", "context", "traits"}, names[0]))
}
