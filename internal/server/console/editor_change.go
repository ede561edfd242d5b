package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/rules/membership"
)

// changeRequest is an edit or a deletion, with the version of the audience that its author saw: 0 if the
// audience did not exist.
type changeRequest struct {
	Text     string                 `json:"text"`     // for apply
	Audience membership.AudienceKey `json:"audience"` // for delete
	Version  uint64                 `json:"version"`
	Messages []messageEdit          `json:"messages"` // for apply
}

// messageEdit is an edit of a campaign's destination, with the version that its author saw.
type messageEdit struct {
	Name    string `json:"name"`
	Text    string `json:"text"`
	Version uint64 `json:"version"`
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

// apply stores one audience as it was written, and the edits of its messages: all of them, or none.
func (con *Console) apply(w http.ResponseWriter, r *http.Request) {
	var request changeRequest
	if !readJSON(w, r, &request) {
		return
	}
	change, err := con.parseEdit(&request)
	if err != nil {
		writeChangeError(w, err)
		return
	}
	con.change(w, r, change.Documents.Definitions[0].Audience, request.Version, change)
}

// parseEdit returns a request with one definition, and a destination with its expected version for each message.
func (con *Console) parseEdit(edit *changeRequest) (*control.Request, error) {
	var kinds control.Kinds
	sources := map[string][]byte{"": []byte(edit.Text)}
	versions := make(map[control.Ref]uint64)
	for _, m := range edit.Messages {
		ref := control.Ref{Kind: catalog.Kind, Name: m.Name}
		sources[ref.String()], versions[ref] = []byte(m.Text), m.Version
	}
	if len(edit.Messages) > 0 {
		kinds = con.node.Control().Kinds()
	}
	documents, err := kinds.Parse(sources)
	if err != nil {
		return nil, err
	}
	if len(documents.Definitions) != 1 {
		return nil, fmt.Errorf("%w: the text defines %d audiences, want exactly one", errInvalid, len(documents.Definitions))
	}
	for _, doc := range documents.Resources {
		ref := control.Ref{Kind: doc.Kind, Name: doc.Name}
		if _, expected := versions[ref]; !expected {
			return nil, fmt.Errorf("%w: %s is not one of the edited messages", errInvalid, ref)
		}
	}
	return &control.Request{Documents: documents, Versions: versions}, nil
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
	hasMessages := len(request.Versions) > 0
	if !hasMessages {
		request.Versions = make(map[control.Ref]uint64)
	}
	request.Versions[control.RefOf(key)] = seen
	principal, _ := auth.PrincipalFrom(r.Context()) // set by the guard
	plan, err := con.node.Control().Apply(r.Context(), control.ActorOf(principal), request)
	if control.CodeOf(err) == control.CodeConflict {
		var theirs *definition
		_, theirs, err = con.stored(r.Context(), key)
		if err == nil && hasMessages && theirs != nil && theirs.Version == seen {
			err = control.Refusef(control.CodeConflict, "someone else changed a message of this campaign in the meantime; your change was not applied")
		}
		if err == nil {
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
