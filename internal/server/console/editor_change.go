package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/membership"
)

// changeRequest is an edit or a deletion, with the version of the audience that its author saw: 0 if the
// audience did not exist.
type changeRequest struct {
	Text     string                 `json:"text"`     // for apply
	Audience membership.AudienceKey `json:"audience"` // for delete
	Version  uint64                 `json:"version"`
}

// changeResponse describes a stored change.
type changeResponse struct {
	Audience membership.AudienceKey `json:"audience"`
	Version  uint64                 `json:"version"` // 0 after a deletion
	Revision uint64                 `json:"revision"`
	InForce  bool                   `json:"inForce"` // already active on every partition
}

// conflictResponse reports a concurrent change. Nothing was stored.
type conflictResponse struct {
	Message string      `json:"message"`
	Theirs  *definition `json:"theirs"` // null: deleted
}

// apply stores one audience as it was written.
func (con *Console) apply(w http.ResponseWriter, r *http.Request) {
	var request changeRequest
	if !readJSON(w, r, &request) {
		return
	}
	documents, err := control.Kinds{}.Parse(map[string][]byte{"": []byte(request.Text)})
	if err == nil && len(documents.Definitions) != 1 {
		err = fmt.Errorf("%w: the text defines %d audiences, want exactly one", errInvalid, len(documents.Definitions))
	}
	if err != nil {
		writeChangeError(w, err)
		return
	}
	con.change(w, r, documents.Definitions[0].Audience, request.Version, &control.Request{Documents: documents})
}

// remove deletes one audience.
func (con *Console) remove(w http.ResponseWriter, r *http.Request) {
	var request changeRequest
	if readJSON(w, r, &request) {
		con.change(w, r, request.Audience, request.Version, &control.Request{Delete: []control.Ref{control.RefOf(request.Audience)}})
	}
}

// change applies a request if the audience still has the version that its author saw.
func (con *Console) change(w http.ResponseWriter, r *http.Request, key membership.AudienceKey, seen uint64, request *control.Request) {
	request.Versions = map[control.Ref]uint64{control.RefOf(key): seen}
	principal, _ := auth.PrincipalFrom(r.Context()) // set by the guard
	plan, err := con.node.Control().Apply(r.Context(), control.ActorOf(principal), request)
	if control.CodeOf(err) == control.CodeConflict {
		var theirs *definition
		if _, theirs, err = con.stored(r.Context(), key); err == nil {
			writeJSON(w, http.StatusConflict, conflictResponse{"someone else changed this audience in the meantime; your change was not applied", theirs})
			return
		}
	}
	if err != nil {
		writeChangeError(w, err)
		return
	}
	done := changeResponse{Audience: key, Revision: plan.Definitions.Revision, InForce: con.node.ChangeActivated(r.Context(), &plan.Definitions)}
	if item := plan.Items()[0]; item.Change != control.Removed {
		done.Version = item.Version
	}
	writeJSON(w, http.StatusOK, done)
}

// readJSON decodes a request's body. If that fails, it responds with 400 and returns false.
func readJSON(w http.ResponseWriter, r *http.Request, into any) bool {
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 2*draftMax)).Decode(into); err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return false
	}
	return true
}

func writeChangeError(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, bus.ErrUnknownAudience):
		writeError(w, http.StatusNotFound, err.Error())
	case control.CodeOf(err) == control.CodeForbidden:
		writeError(w, http.StatusForbidden, err.Error())
	case control.CodeOf(err) != "", errors.Is(err, errInvalid):
		writeError(w, http.StatusBadRequest, err.Error()) // the page takes 409 for a concurrent edit
	default:
		writeError(w, http.StatusServiceUnavailable, err.Error())
	}
}
