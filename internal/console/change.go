package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// wanted is a change that somebody decided on, having seen a version of the
// audience; 0 is that there was none.
type wanted struct {
	Text     string                 `json:"text"`     // to apply it
	Audience membership.AudienceKey `json:"audience"` // to delete it
	Version  uint64                 `json:"version"`
}

// changedTo is what came of it.
type changedTo struct {
	Audience membership.AudienceKey `json:"audience"`
	Version  uint64                 `json:"version"` // 0: there is none any more
	Revision uint64                 `json:"revision"`
	InForce  bool                   `json:"inForce"` // on every partition already
}

// overtaken is the answer where somebody else was faster: nothing was changed.
type overtaken struct {
	Message string      `json:"message"`
	Theirs  *definition `json:"theirs"` // null: deleted
}

const (
	// triesOfChange bounds how often a change is tried again that others of other
	// audiences came before.
	triesOfChange = 5
	inForceMax    = 10 * time.Second
)

// apply puts one audience in force as it was written.
func (d *Console) apply(w http.ResponseWriter, r *http.Request) {
	var asked wanted
	if !read(w, r, &asked) {
		return
	}
	drafts, err := rules.Parse("", []byte(asked.Text))
	if err == nil && len(drafts) != 1 {
		err = fmt.Errorf("%w: the text defines %d audiences, want exactly one", errAsked, len(drafts))
	}
	if err != nil {
		refuseChange(w, err)
		return
	}
	draft, definitions := drafts[0], d.node.Conn().Definitions()
	done, change := d.change(w, r, draft.Audience, asked.Version, func(on uint64) (bus.Change, error) {
		return definitions.Apply(r.Context(), drafts, bus.ApplyOptions{On: &on})
	})
	if done == nil {
		return
	}
	for _, e := range slices.Concat(change.Added, change.Changed, change.Unchanged) {
		if e.Key == draft.Audience {
			done.Version = e.Version
		}
	}
	by := visitorOf(r.Context()).Name
	d.sign(r.Context(), change, by)
	if err := definitions.Keep(r.Context(), draft, bus.Written{Text: asked.Text, By: by, At: time.Now().UTC()}); err != nil {
		d.Log.Warn("audience applied, but its source text was not saved", "audience", draft.Audience, "err", err)
	}
	d.Log.Info("audience applied from the console", "audience", draft.Audience, "version", done.Version, "revision", done.Revision, "by", by)
	d.finish(w, r, done)
}

// remove deletes one audience.
func (d *Console) remove(w http.ResponseWriter, r *http.Request) {
	var asked wanted
	if !read(w, r, &asked) {
		return
	}
	done, change := d.change(w, r, asked.Audience, asked.Version, func(on uint64) (bus.Change, error) {
		return d.node.Conn().Definitions().DeleteOn(r.Context(), on, asked.Audience)
	})
	if done != nil {
		by := visitorOf(r.Context()).Name
		d.sign(r.Context(), change, by)
		d.Log.Info("audience deleted from the console", "audience", asked.Audience, "revision", done.Revision, "by", by)
		d.finish(w, r, done)
	}
}

// sign notes who made a revision, if there is a new one.
func (d *Console) sign(ctx context.Context, change *bus.Change, by string) {
	if change.Empty() {
		return
	}
	if err := d.node.Conn().Definitions().Sign(ctx, change.Revision, by); err != nil {
		d.Log.Warn("cannot record the author of a revision", "revision", change.Revision, "err", err)
	}
}

// change has act change the audience if it still is what somebody saw. It answers
// by itself, and returns nil, where nothing was changed.
func (d *Console) change(w http.ResponseWriter, r *http.Request, key membership.AudienceKey, seen uint64, act func(on uint64) (bus.Change, error)) (*changedTo, *bus.Change) {
	for try := 1; ; try++ {
		revision, now, err := d.stored(r.Context(), key)
		if err != nil {
			refuseChange(w, err)
			return nil, nil
		}
		if now == nil && seen > 0 || now != nil && now.Version != seen {
			write(w, http.StatusConflict, overtaken{"someone else changed this audience in the meantime; your change was not applied", now})
			return nil, nil
		}
		change, err := act(revision)
		if errors.Is(err, bus.ErrConflict) && try < triesOfChange {
			continue
		}
		if err != nil {
			refuseChange(w, err)
			return nil, nil
		}
		return &changedTo{Audience: key, Revision: change.Revision}, &change
	}
}

// finish answers when the change is in force, or when that takes long.
func (d *Console) finish(w http.ResponseWriter, r *http.Request, done *changedTo) {
	ctx, cancel := context.WithTimeout(r.Context(), inForceMax)
	defer cancel()
	_, err := node.AwaitRevision(ctx, d.node.Conn().NATS(), done.Revision)
	done.InForce = err == nil
	write(w, http.StatusOK, done)
}

// read reads what a page sends, and answers by itself if it makes no sense.
func read(w http.ResponseWriter, r *http.Request, into any) bool {
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 2*draftMax)).Decode(into); err != nil {
		refuse(w, http.StatusBadRequest, err.Error())
		return false
	}
	return true
}

func refuseChange(w http.ResponseWriter, err error) {
	var wrong audience.Diagnostics
	switch {
	case errors.As(err, &wrong), errors.Is(err, errAsked):
		refuse(w, http.StatusBadRequest, err.Error())
	case errors.Is(err, bus.ErrUnknownAudience):
		refuse(w, http.StatusNotFound, err.Error())
	default:
		refuse(w, http.StatusServiceUnavailable, err.Error())
	}
}
