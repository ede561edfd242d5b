// Package lists makes an audience of an uploaded list of user IDs or addresses.
//
// Each upload has a random tag. It sets the trait list_<audience> of the listed users to
// the tag, and the audience's condition names the tag. So a list stores nothing that
// erasure and backups do not already cover, a page cannot add itself to it, and an upload
// replaces the previous one even for members whom look-ups do not show yet.
//
// A new tag is a change of the definitions, and waits for earlier edits. So a list that
// decides whom a channel may reach keeps its tag: see exclusion.go.
package lists

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/listdef"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

const (
	// uploadTimeout bounds an upload, which outlives its request once it has begun.
	uploadTimeout = 5 * time.Minute
	queryTimeout  = 30 * time.Second
)

// Request is an upload.
type Request struct {
	Text      string  `json:"text" minLength:"1" doc:"One user ID on each line, an audience's CSV export, or CSV with a header row if column is given. At most 100,000 IDs."`
	Column    string  `json:"column,omitempty" doc:"The CSV column with the user IDs."`
	ByAddress bool    `json:"byAddress,omitempty" doc:"The text has e-mail addresses or phone numbers. The members are the users to whom a server or a sync gave them, or whose ID they are. A channel that excludes the list skips the addresses under any ID."`
	Entity    string  `json:"entity,omitempty" doc:"The entity whose IDs or keys the text has. Default: unchanged, or users."`
	Name      string  `json:"name,omitempty" doc:"The display name. Default: unchanged."`
	Version   *uint64 `json:"version,omitempty" doc:"Fail with conflict unless the audience has this version; 0 means that it must not exist."`
	DryRun    bool    `json:"dryRun,omitempty" doc:"Only check the text and count."`
}

// Result describes an upload.
type Result struct {
	IDs        int             `json:"ids" doc:"Distinct usable IDs."`
	Sample     []string        `json:"sample" nullable:"false" doc:"The first of them."`
	Duplicates int             `json:"duplicates" doc:"Rows that repeat an ID."`
	Bad        int             `json:"bad" doc:"Rows that were left out."`
	BadRows    []BadRow        `json:"badRows" nullable:"false" doc:"The first 100 of them."`
	Erased     int             `json:"erased" doc:"Bad rows that name an erased user, who cannot be listed."`
	Unmatched  int             `json:"unmatched,omitempty" doc:"Rows with an address that no user has. It is listed all the same."`
	Addresses  int             `json:"addresses,omitempty" doc:"Distinct addresses of an upload by address."`
	Checked    int             `json:"checked" doc:"Usable IDs that were looked up: all, or 1,000 evenly spaced ones. 0 if the look-up failed."`
	Known      int             `json:"known" doc:"Checked IDs of existing users. Being on a list does not count."`
	Unknown    []usher.UserKey `json:"unknown,omitempty" doc:"The first of the other checked IDs. They are listed all the same."`
	Warnings   []string        `json:"warnings,omitempty"`
	Replaces   bool            `json:"replaces" doc:"The list existed before."`
	Added      int             `json:"added" doc:"IDs that were not members."`
	Removed    int             `json:"removed" doc:"Members that the upload lacks."`
	Triggers   []Trigger       `json:"triggers,omitempty" doc:"The trigger destinations that the upload fires. Each also has a warning."`

	entity string // empty for users
}

// list is the definition of an uploaded list.
type list struct {
	key     usher.AudienceKey
	version uint64 // 0 if it is new
	active  bool   // it exists, and is neither paused nor a shadow
	tags    []string
	entity  string // empty for users
	scopes  membership.Scopes
	fields  map[string]json.RawMessage

	definitions []*audience.Definition // all that are stored
	revision    uint64                 // of those
}

func (l *list) trait() string { return listdef.Trait(l.key) }

// keyOf returns the key that a row names. An export of an entity's audience has whole keys.
func (l *list) keyOf(id string) (usher.UserKey, error) {
	key := usher.UserKey(id)
	switch scope := l.scopes.Of(key); {
	case scope == l.entity:
	case scope != "":
		return "", fmt.Errorf("this is a key of the entity %s, and the list has scope %s", scope, audience.ScopeName(l.entity))
	default:
		key = membership.EntityKey(l.entity, id)
	}
	_, err := subject.Encode(string(key))
	return key, err
}

// Upload creates or replaces a list. After an error that is no refusal, the audience may
// hold part of both lists: repeat the upload. The result lists the triggers that it fires.
func Upload(ctx context.Context, svc *control.Service, actor control.Actor, key usher.AudienceKey, r *Request) (*Result, error) {
	l, err := load(ctx, svc.Conn(), key, r)
	if err != nil {
		return nil, err
	}
	u := &upload{list: l, svc: svc, actor: actor, tag: "u" + strings.ToLower(rand.Text()[:12])}
	if _, err := u.define(ctx, []string{u.tag}, true); err != nil {
		return nil, err
	}
	placeholders, err := svc.Conn().Definitions().Placeholders(ctx)
	if err != nil {
		return nil, err
	}
	triggers, err := storedTriggers(ctx, svc)
	if err != nil {
		return nil, err
	}
	erased := svc.Conn().BlockedKeys()
	if err := erased.Refresh(ctx); err != nil {
		return nil, err
	}
	var f *file
	if r.ByAddress {
		f, err = readAddresses(ctx, svc, r)
	} else if f, err = read(ctx, r, l.keyOf, placeholders, erased.Has); err == nil {
		f.entity = l.entity
		f.countKnown(ctx, svc.Conn().NATS())
	}
	if err != nil {
		return nil, err
	}
	removed, err := u.plan(ctx, f, triggers)
	if err != nil || r.DryRun {
		return &f.Result, err
	}
	if f.IDs+f.Addresses+f.Erased == 0 {
		return nil, control.Refusef(control.CodeInvalid, "the text has no usable user ID or address; a dry run lists its bad rows")
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), uploadTimeout)
	defer cancel()
	entry := &control.Entry{
		Action: "lists.upload", Items: []control.Item{{Kind: control.KindAudience, Name: string(key)}},
		Detail: fmt.Sprintf("%d ids, %d added, %d removed, %d bad rows", f.IDs, f.Added, f.Removed, f.Bad),
	}
	if r.ByAddress {
		entry.Detail += fmt.Sprintf(", %d addresses", f.Addresses)
	}
	return &f.Result, svc.Audited(ctx, actor, entry, func() error { return u.replace(ctx, f, removed) })
}

// load returns the definition that an upload starts from.
func load(ctx context.Context, conn *bus.Conn, key usher.AudienceKey, r *Request) (*list, error) {
	manifest, all, err := conn.Definitions().Current(ctx)
	if err != nil {
		return nil, err
	}
	l := &list{key: key, entity: r.Entity, scopes: manifest.Scopes(), definitions: all, revision: manifest.Revision}
	l.fields = map[string]json.RawMessage{"audience": marshal(key), "public": marshal(false)}
	i := slices.IndexFunc(all, func(d *audience.Definition) bool { return d.Audience == key })
	if i >= 0 {
		l.version, l.fields = manifest.Audiences[i].Version, nil
		l.active = all[i].Status == audience.Active
		if err := json.Unmarshal(all[i].Canonical(), &l.fields); err != nil {
			return nil, err
		}
		l.tags = tagsOf(l.fields["when"], l.trait())
		if l.tags == nil {
			return nil, control.Refusef(control.CodeExists, "the audience %s exists and is not an uploaded list, or its condition was edited: choose another key", key)
		}
		l.entity = all[i].Scope
		if r.Entity != "" && r.Entity != l.entity {
			return nil, control.Refusef(control.CodeExists, "the list %s has scope %s: choose another key", key, audience.ScopeName(l.entity))
		}
	}
	if r.Version != nil && *r.Version != l.version {
		return nil, control.Refusef(control.CodeConflict, "the audience %s has version %d, not %d", key, l.version, *r.Version)
	}
	if l.entity != "" && r.ByAddress {
		return nil, control.Refusef(control.CodeInvalid, "addresses match users, and the list has scope %s", l.entity)
	}
	if l.entity != "" && !slices.Contains(l.scopes, l.entity) {
		return nil, audience.Diagnostics{{
			Message: fmt.Sprintf("there is no entity %q", audience.ClipWord(l.entity)),
			Nearest: audience.NearestWord(l.entity, l.scopes), Remedy: "apply its declaration first",
		}}
	}
	if l.entity != "" {
		l.fields["scope"] = marshal(l.entity)
	}
	if r.Name != "" {
		l.fields["name"] = marshal(r.Name)
	}
	return l, nil
}

// tagsOf returns the tags in a list's condition, or nil for any other condition.
func tagsOf(when json.RawMessage, trait string) []string {
	var c struct {
		Trait string   `json:"trait"`
		In    []string `json:"in"`
	}
	decoder := json.NewDecoder(strings.NewReader(string(when)))
	decoder.DisallowUnknownFields()
	if decoder.Decode(&c) != nil || c.Trait != trait {
		return nil
	}
	return c.In
}

func marshal(v any) json.RawMessage {
	data, _ := json.Marshal(v) // only text, booleans, times and collections of them
	return data
}

// upload is one call of Upload.
type upload struct {
	*list
	svc   *control.Service
	actor control.Actor
	tag   string
	// immediate is set if the traits change without a wait for the definition.
	immediate bool
	// addsOnly is set for an upload that must remove nobody from a list that a channel excludes.
	addsOnly bool
	earlier  control.AddressUploads
	guests   map[usher.UserKey]bool // the keys that are anonymous IDs
}

// plan decides how the list is replaced, completes the result, and returns the members that the file lacks.
func (u *upload) plan(ctx context.Context, f *file, triggers []Trigger) (removed []usher.UserKey, err error) {
	f.Added, f.Replaces = f.IDs, u.version > 0
	keepsTag, err := u.keepsTag(ctx)
	switch {
	case err != nil:
	case keepsTag:
		removed, err = u.planInPlace(ctx, f)
	case f.Replaces:
		removed, err = u.compare(ctx, f)
	}
	if errors.Is(err, errPending) {
		return nil, control.Refusef(control.CodeConflict, "the list %s waits for an earlier edit: upload it again when that is active", u.key)
	}
	if err == nil {
		err = u.planAddresses(ctx, f)
	}
	if err != nil {
		return nil, err
	}
	f.addTriggers(u.list, triggers)
	if !f.Replaces && len(f.Triggers) == 0 {
		err = u.planCreation(ctx, f)
	}
	return removed, err
}

// planCreation lets a new list pass an earlier edit's backfill, which may outlast the upload. Its users then enter
// when it becomes active.
func (u *upload) planCreation(ctx context.Context, f *file) error {
	status, err := node.Status(ctx, u.svc.Conn().NATS())
	if err != nil || status.InForce(u.revision) {
		return nil //nolint:nilerr // the wait for the list's revision reports a failure
	}
	definitions := u.svc.Conn().Definitions()
	_, applied, err := definitions.RuleSet(ctx, status.Applied())
	if err != nil {
		return err
	}
	_, newest, err := definitions.RuleSet(ctx, u.revision)
	if err != nil {
		return err
	}
	u.immediate = rules.NewReplay(applied, newest) != nil
	if u.immediate {
		f.warn("the list gets its members when an earlier edit has been backfilled")
	}
	return nil
}

// errPending means that a stored list is not active yet.
var errPending = errors.New("the list is not active")

// compare counts the changes, and returns the members that the file lacks.
func (u *upload) compare(ctx context.Context, f *file) (removed []usher.UserKey, err error) {
	for after := usher.UserKey(""); ; {
		request := map[string]any{"audience": u.key, "shadows": true, "after": after}
		page, err := node.Ask[node.MembersPage](ctx, u.svc.Conn().NATS(), subject.RequestMembers, request, queryTimeout)
		if errors.Is(err, actors.ErrAudience) {
			return nil, errPending
		}
		if err != nil {
			return nil, fmt.Errorf("read the current members: %w", err)
		}
		for _, m := range page.Members {
			if f.listed[m.Key] {
				f.Added--
			} else {
				f.Removed, removed = f.Removed+1, append(removed, m.Key)
			}
		}
		after = page.Next
		if after == "" {
			return removed, nil
		}
	}
}

// replace accepts both the old tags and the new one while the traits change, so that
// users who are on both lists have no transition.
func (u *upload) replace(ctx context.Context, f *file, removed []usher.UserKey) error {
	if err := u.findGuests(ctx, slices.Concat(f.ids, removed)); err != nil {
		return err
	}
	if err := u.dropDeletedAddresses(ctx, f); err != nil {
		return err
	}
	tags := u.tags
	if !slices.Contains(tags, u.tag) {
		tags = append(slices.Clone(tags), u.tag)
	}
	revision, err := u.define(ctx, tags, false)
	if err != nil {
		return err
	}
	// The later of two concurrent uploads has the later timestamp, so its tag stays.
	at := u.svc.Conn().Now().UTC()
	err = u.storeAddresses(ctx, f)
	// Entries before the revision is active would have the cause rule_changed, which triggers skip.
	if err == nil && !u.immediate {
		_, err = node.AwaitRevision(ctx, u.svc.Conn().NATS(), revision)
	}
	if err == nil {
		err = u.setTrait(ctx, f.ids, u.tag, at)
	}
	if err == nil {
		// A member who is listed under a renamed ID looks removed, so the removal is dated earlier.
		err = u.setTrait(ctx, removed, nil, at.Add(-time.Millisecond))
	}
	if err == nil && len(tags) > len(u.tags) && len(u.tags) > 0 {
		err = u.dropOldTags(ctx)
	}
	if err != nil { // no longer a refusal, so it must lose its code
		return fmt.Errorf("the list is stored only in part; upload it again: %s", err.Error())
	}
	return nil
}

// findGuests looks up which keys are anonymous IDs. An update that named one as a user ID would make it a user, and
// its sign-ins from a page would then be refused.
func (u *upload) findGuests(ctx context.Context, keys []usher.UserKey) error {
	if u.entity != "" {
		return nil
	}
	u.guests = map[usher.UserKey]bool{}
	for batch := range slices.Chunk(keys, listdef.KeysMax) {
		found, err := node.Ask[listdef.Keys](ctx, u.svc.Conn().NATS(), listdef.SubjectGuests, listdef.Keys{Keys: batch}, queryTimeout)
		if err != nil {
			return fmt.Errorf("look up the listed IDs: %w", err)
		}
		for _, key := range found.Keys {
			u.guests[key] = true
		}
	}
	return nil
}

// define stores the audience with some tags, unless it has changed meanwhile.
func (u *upload) define(ctx context.Context, tags []string, dryRun bool) (revision uint64, err error) {
	u.fields["when"] = marshal(map[string]any{"trait": u.trait(), "in": tags})
	documents, err := u.svc.Kinds().Parse(map[string][]byte{"list": marshal(u.fields)})
	if err != nil {
		return 0, err
	}
	// Its text is what the console's editor shows.
	text, err := documents.Definitions[0].YAML()
	if err == nil {
		documents, err = u.svc.Kinds().Parse(map[string][]byte{"list": []byte(text)})
	}
	if err != nil {
		return 0, err
	}
	plan, err := u.svc.Apply(ctx, u.actor, &control.Request{
		Documents: documents, Upload: true, DryRun: dryRun, Versions: map[control.Ref]uint64{control.RefOf(u.key): u.version},
	})
	if err != nil || dryRun {
		return 0, err
	}
	for _, item := range plan.Changes() {
		u.version = item.Version
	}
	return plan.Definitions.Revision, nil
}

func (u *upload) setTrait(ctx context.Context, ids []usher.UserKey, value any, at time.Time) error {
	client, err := usher.FromConn(u.svc.Conn().NATS(), usher.WithPacing())
	if err != nil {
		return err
	}
	defer client.Close()
	update := struct {
		UserID      usher.UserKey   `json:"userId,omitempty"`
		AnonymousID usher.UserKey   `json:"anonymousId,omitempty"`
		Timestamp   time.Time       `json:"timestamp"`
		Traits      json.RawMessage `json:"traits"`
	}{Timestamp: at, Traits: marshal(map[string]any{u.trait(): value})}
	for _, key := range ids {
		update.UserID, update.AnonymousID = key, ""
		if u.guests[key] {
			update.UserID, update.AnonymousID = "", key
		}
		if err := client.UpdateTraitsRawAsync(ctx, key, marshal(update)); err != nil {
			return err
		}
	}
	return client.Flush(ctx)
}
