package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/audience"
	"github.com/usher-audiences/usher/rules/membership"
)

// changeRequest is an edit or a deletion, with the version of the audience that its author saw: 0 if the
// audience did not exist.
type wanted struct {
	Text     string                 `json:"text"`     // for apply
	Audience membership.AudienceKey `json:"audience"` // for delete
	Version  uint64                 `json:"version"`
}

// changeResponse describes a stored change.
type changedTo struct {
	Audience membership.AudienceKey `json:"audience"`
	Version  uint64                 `json:"version"` // 0 after a deletion
	Revision uint64                 `json:"revision"`
	InForce  bool                   `json:"inForce"` // already active on every partition
}

// conflictResponse reports a concurrent change. Nothing was stored.
type overtaken struct {
	Message string      `json:"message"`
	Theirs  *definition `json:"theirs"` // null: deleted
}

// apply stores one audience as it was written.
func (d *Console) apply(w http.ResponseWriter, r *http.Request) {
	var asked wanted
	if !read(w, r, &asked) {
		return
	}
	documents, err := control.Kinds{}.Parse(map[string][]byte{"": []byte(asked.Text)})
	if err == nil && len(documents.Definitions) != 1 {
		err = fmt.Errorf("%w: the text defines %d audiences, want exactly one", errAsked, len(documents.Definitions))
	}
	if err != nil {
		refuseChange(w, err)
		return
	}
	d.change(w, r, documents.Definitions[0].Audience, asked.Version, &control.Request{Documents: documents})
}

// remove deletes one audience.
func (d *Console) remove(w http.ResponseWriter, r *http.Request) {
	var asked wanted
	if read(w, r, &asked) {
		d.change(w, r, asked.Audience, asked.Version, &control.Request{Delete: []control.Ref{control.RefOf(asked.Audience)}})
	}
}

// change applies a request if the audience still has the version that its author saw.
func (d *Console) change(w http.ResponseWriter, r *http.Request, key membership.AudienceKey, seen uint64, request *control.Request) {
	request.Versions = map[control.Ref]uint64{control.RefOf(key): seen}
	principal, _ := auth.PrincipalFrom(r.Context()) // set by the guard
	plan, err := d.node.Control().Apply(r.Context(), control.ActorOf(principal), request)
	if control.CodeOf(err) == control.CodeConflict {
		var theirs *definition
		if _, theirs, err = d.stored(r.Context(), key); err == nil {
			write(w, http.StatusConflict, overtaken{"someone else changed this audience in the meantime; your change was not applied", theirs})
			return
		}
	}
	if err != nil {
		refuseChange(w, err)
		return
	}
	done := changedTo{Audience: key, Revision: plan.Definitions.Revision, InForce: d.node.Activated(r.Context(), plan.Definitions.Revision)}
	if item := plan.Items()[0]; item.Change != control.Removed {
		done.Version = item.Version
	}
	write(w, http.StatusOK, done)
}

// readJSON decodes a request's body. If that fails, it responds with 400 and returns false.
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
	case control.CodeOf(err) != "":
		refuse(w, http.StatusBadRequest, err.Error()) // the page takes 409 for a concurrent edit
	default:
		refuse(w, http.StatusServiceUnavailable, err.Error())
	}
}
