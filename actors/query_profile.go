package actors

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// Profile returns a user's current attributes and memberships, after every message that their partition has
// read. A public profile has only the data that a browser may see, and waits briefly for an overdue deadline.
// The errors are those of [Node.Inspect].
func (n *Node) Profile(ctx context.Context, key membership.UserKey, public bool) (*membership.Profile, error) {
	read := func(a *userActor, _ *inspectUser) any {
		return new(a.state.Profile(a.shared.evaluator, n.config.Now().UnixMilli(), public))
	}
	query := n.queryUser
	if public {
		query = n.queryForPage
	}
	profile, err := responseAs[*membership.Profile](query(ctx, &userQuery{key: key, read: read}))
	if err != nil {
		return nil, fmt.Errorf("profile of %q: %w", key, err)
	}
	return profile, nil
}

// lastUpdate identifies the public attributes that were last published for a user. It is
// not stored, so a user that is loaded again may repeat an update.
type lastUpdate struct {
	hash    uint64
	expires int64 // from then on, subscribers may have fetched other values
}

// updater publishes the attribute updates of one partition.
type updater struct {
	publish func(key membership.UserKey, update []byte)
	seed    maphash.Seed

	values, encoded []byte // scratch

	// The revision for which showsRows was last called, and its result.
	checked uint64
	shows   bool
}

// showsRows reports whether a public attribute reads a model's current rows.
func (u *updater) showsRows(set *rules.RuleSet) bool {
	if u.checked != set.Revision() {
		isCurrent := func(read model.Read) bool { return read.Current != nil }
		u.checked = set.Revision()
		u.shows = slices.ContainsFunc(set.Attributes(), func(d audience.Versioned) bool {
			return d.Public() && slices.ContainsFunc(set.ModelReads(d.Audience), isCurrent)
		})
	}
	return u.shows
}

// publishUpdate publishes the public attributes if the step just applied has changed them. An edit publishes
// nothing: it reaches every user at once, and gateways poll. A load does publish, because it changes the values of few
// users. It steps all who have an actor, and the pages of the others follow at their next poll.
func (a *userActor) publishUpdate(in *rules.Input) {
	u := &a.shared.updater
	loaded := in.Kind == rules.RulesInput && in.Rules.IsLoad() && u.showsRows(in.Rules)
	if in.Kind == rules.RulesInput && !loaded {
		a.updated = lastUpdate{}
		return
	}
	touched := loaded || a.shared.evaluator.PublicTouched()
	if u.publish == nil || !touched {
		return
	}
	values, attributes := a.shared.evaluator.AppendPublic(u.values[:0])
	if loaded && a.updated == (lastUpdate{}) && string(values) == "{}" { // such as an entity, which has no page
		return
	}
	attributes.Position, attributes.Identified = a.state.Position(), a.state.Identified()
	encoded, compared := attributes.AppendUpdate(u.encoded[:0], values)
	u.values, u.encoded = values, encoded
	update := lastUpdate{hash: maphash.Bytes(u.seed, u.encoded[:compared]), expires: membership.Never}
	if attributes.ExpiresAt != nil {
		update.expires = attributes.ExpiresAt.UnixMilli()
	}
	if last := a.updated; update.hash == last.hash && in.At < last.expires && last.expires <= update.expires {
		return
	}
	a.updated = update
	u.publish(attributes.Key, u.encoded)
}
