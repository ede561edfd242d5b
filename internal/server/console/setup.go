package console

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"net/http"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
)

// setupStatus is what the first-run page needs to know of the node.
type setupStatus struct {
	Available bool   `json:"available"` // a setup code can create the first account
	Gateway   string `json:"gateway"`
}

// SetupCode returns the code with which a local user can create the first administrator
// account, or "" if setup is unavailable or its state cannot be read.
func (d *Console) SetupCode(ctx context.Context) string {
	if available, err := d.setupAvailable(ctx); err != nil || !available {
		return ""
	}
	return d.setupCode
}

// setupAvailable reports whether a local caller could also create an account with the CLI, and none exists
// yet. It bypasses the policy cache, so that a code works only once.
func (d *Console) setupAvailable(ctx context.Context) (bool, error) {
	if !d.Setup || !d.Open || d.RequireAuth {
		return false, nil
	}
	policy, err := auth.NewPolicyReader(d.node.Conn()).Read(ctx)
	return err == nil && !policy.Closed && !d.offersSignIn(policy), err
}

func (d *Console) describeSetup(r *http.Request) (any, error) {
	available, err := d.setupAvailable(r.Context())
	return setupStatus{Available: available, Gateway: d.Gateway}, err
}

// setUp creates the first administrator account and signs it in.
func (d *Console) setUp(w http.ResponseWriter, r *http.Request) {
	secret, err := d.createFirstAccount(w, r)
	if err == nil {
		err = d.admit(w, r, secret)
	}
	if err != nil {
		deny(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// createFirstAccount returns the secret of the new account's session.
func (d *Console) createFirstAccount(w http.ResponseWriter, r *http.Request) (string, error) {
	var given struct{ Code, Name, Password string }
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&given); err != nil {
		return "", api.Errorf(http.StatusBadRequest, api.CodeInvalidRequest, "the body must be a JSON object with a code, a name and a password")
	}
	if subtle.ConstantTimeCompare([]byte(given.Code), []byte(d.setupCode)) == 0 {
		return "", forbidden("invalid setup code: use the link that this node printed at its latest start")
	}
	d.settingUp.Lock()
	defer d.settingUp.Unlock()
	available, err := d.setupAvailable(r.Context())
	if err != nil {
		return "", err
	}
	principal, _ := auth.PrincipalFrom(r.Context()) // set by the guard
	if !available || principal.Kind != auth.KindLocal {
		return "", forbidden("setup is closed: sign in, or run `usher accounts create NAME --admin`")
	}
	_, err = d.node.Control().PutAccount(r.Context(), control.ActorOf(principal), given.Name, auth.Administrator, given.Password)
	if control.CodeOf(err) == control.CodeInvalid {
		return "", api.Errorf(http.StatusBadRequest, api.CodeInvalidRequest, "%v", err)
	}
	if err != nil {
		return "", err
	}
	return d.sessions.SignIn(r.Context(), given.Name, given.Password)
}
