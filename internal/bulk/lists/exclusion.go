package lists

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/wire/logend"
)

// A list on which a channel's exclusion depends is replaced in place: the upload writes the list's first tag, and
// waits for no revision. A campaign reads its recipient after the last message in their log, so the upload is in
// effect once its trait updates are stored there.
//
// Every revision that a log may have, or will get, accepts that tag if it has the list. An upload only appends a tag,
// and drops the earlier ones after every log has the longer condition. While the logs lack the list, a channel
// that excludes it sends nothing.
//
// The price is that only the members whom a look-up shows can be removed. So the upload first waits until the
// look-up is current, and warns if it is not.

const (
	// catchUpMax bounds that wait, because it delays the additions too.
	catchUpMax = 5 * time.Second
	// catchUpPoll is the pause between its requests.
	catchUpPoll = 50 * time.Millisecond
)

// keepsTag reports whether the list is replaced in place. An editor may not change a list that an exclusion
// reads, and is refused with the new tag.
func (u *upload) keepsTag(ctx context.Context) (bool, error) {
	if !u.active {
		return false, nil
	}
	exclusion, err := u.svc.ExclusionOf(ctx, u.definitions, u.key)
	if exclusion.Read {
		return !control.Restricted(ctx), err
	}
	return exclusion.Direct, err
}

// planInPlace is [upload.compare] for a list that keeps its tag. An editor can only add to it, and so can a file
// with a mistyped address, whose owner would otherwise leave the list.
func (u *upload) planInPlace(ctx context.Context, f *file) (removed []usher.UserKey, err error) {
	u.tag = u.tags[0]
	u.immediate = true
	u.addsOnly = control.Restricted(ctx) || f.mistyped
	current := u.isApplied(ctx) && u.awaitLogEnds(ctx)
	removed, err = u.compare(ctx, f)
	if err != nil && !errors.Is(err, errPending) {
		return nil, err
	}
	if f.mistyped {
		f.warn("the file has bad rows, so this upload only adds: a channel excludes the list. To remove addresses, correct the rows")
		f.Removed, removed = 0, nil
	}
	if len(removed) > 0 && u.addsOnly && f.byAddress { // a member's address may have changed, or be unknown to the editor
		f.warn(fmt.Sprintf("members that the file lacks stay on the list: %d. A channel excludes it, so only an administrator can remove them", len(removed)))
		f.Removed, removed = 0, nil
	}
	if len(removed) > 0 && u.addsOnly {
		return nil, control.Refusef(control.CodeForbidden,
			"a channel excludes the list %s, and only an administrator can remove its members: include the %d that are missing", u.key, len(removed))
	}
	if !current {
		f.warn("the list's members are not all known yet, so users of an earlier upload may stay on it: to remove them, upload it again later")
	}
	return removed, nil
}

// isApplied reports whether the list's creation is known to have reached every user.
func (u *upload) isApplied(ctx context.Context) bool {
	status, err := node.Status(ctx, u.svc.Conn().NATS())
	if err != nil {
		return false
	}
	applied, _, err := u.svc.Conn().Definitions().Revision(ctx, status.Applied())
	return err == nil && slices.ContainsFunc(applied.Audiences, func(e bus.ManifestEntry) bool { return e.Key == u.key })
}

// awaitLogEnds reports whether the members came to reflect the earlier uploads within catchUpMax.
func (u *upload) awaitLogEnds(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpMax)
	defer cancel()
	for {
		response, err := node.Ask[logend.Response](ctx, u.svc.Conn().NATS(), logend.Subject, struct{}{}, catchUpMax)
		if err != nil {
			return false
		}
		if response.Stored {
			return true
		}
		if retry.Sleep(ctx, catchUpPoll) != nil {
			return false
		}
	}
}

// dropOldTags ends an upload with a new tag. They stay if a channel has come to depend on the list meanwhile, because
// a later upload may have written the first.
func (u *upload) dropOldTags(ctx context.Context) error {
	_, all, err := u.svc.Conn().Definitions().Current(ctx)
	if err != nil {
		return err
	}
	exclusion, err := u.svc.ExclusionOf(ctx, all, u.key)
	if err != nil {
		return err
	}
	if u.active && (exclusion.Direct || exclusion.Read) {
		return nil
	}
	_, err = u.define(ctx, []string{u.tag}, false)
	return err
}
