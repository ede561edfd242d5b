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

// setupStatus describes the node to the first-run page.
type setupStatus struct {
	Available bool   `json:"available"` // a setup code can create the first account
	Gateway   string `json:"gateway"`
	Local     bool   `json:"local,omitempty"` // only this machine can reach the gateway
}

// SetupCode returns the code with which a local user can create the first administrator
// account, or "" if setup is unavailable or its state cannot be read.
func (con *Console) SetupCode(ctx context.Context) string {
	if available, err := con.setupAvailable(ctx); err != nil || !available {
		return ""
	}
	return con.setupCode
}

// setupAvailable reports whether a local caller could also create an account with the CLI, and none exists
// yet. It bypasses the policy cache, so that a code works only once.
func (con *Console) setupAvailable(ctx context.Context) (bool, error) {
	if !con.Setup || !con.Open || con.RequireAuth {
		return false, nil
	}
	policy, err := auth.NewPolicyReader(con.node.Conn()).Read(ctx)
	return err == nil && !policy.Closed && !con.offersSignIn(policy), err
}

func (con *Console) describeSetup(r *http.Request) (any, error) {
	available, err := con.setupAvailable(r.Context())
	return setupStatus{Available: available, Gateway: con.Gateway, Local: con.GatewayLocal}, err
}

// setUp creates the first administrator account and signs it in.
func (con *Console) setUp(w http.ResponseWriter, r *http.Request) {
	secret, err := con.createFirstAccount(w, r)
	if err == nil {
		err = con.admit(w, r, secret)
	}
	if err != nil {
		deny(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// createFirstAccount returns the secret of the new account's session.
func (con *Console) createFirstAccount(w http.ResponseWriter, r *http.Request) (string, error) {
	var given struct{ Code, Name, Password string }
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&given); err != nil {
		return "", api.Errorf(http.StatusBadRequest, api.CodeInvalidRequest, "the body must be a JSON object with a code, a name and a password")
	}
	if subtle.ConstantTimeCompare([]byte(given.Code), []byte(con.setupCode)) == 0 {
		return "", forbidden("invalid setup code: use the link that this node printed at its latest start")
	}
	con.settingUp.Lock()
	defer con.settingUp.Unlock()
	available, err := con.setupAvailable(r.Context())
	if err != nil {
		return "", err
	}
	principal, _ := auth.PrincipalFrom(r.Context()) // set by the guard
	if !available || principal.Kind != auth.KindLocal {
		return "", forbidden("setup is closed: sign in, or run `usher accounts create NAME --admin`")
	}
	_, err = con.node.Control().PutAccount(r.Context(), control.ActorOf(principal), given.Name, auth.Administrator, given.Password)
	if control.CodeOf(err) == control.CodeInvalid {
		return "", api.Errorf(http.StatusBadRequest, api.CodeInvalidRequest, "%v", err)
	}
	if err != nil {
		return "", err
	}
	return con.sessions.SignIn(r.Context(), given.Name, given.Password)
}
