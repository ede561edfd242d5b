package routes

import (
	"context"
	"crypto/rand"
	"net/http"
	"time"

	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
	"github.com/usher-audiences/usher/rules/audience"
)

func (r *controlRoutes) addAccounts() {
	manage(r, &api.Route{
		ID: "list-accounts", Method: http.MethodGet, Path: "/v1/accounts", Scope: auth.Admin, Summary: "List console accounts",
	}, (*call).listAccounts)
	manage(r, &api.Route{
		ID: "put-account", Method: http.MethodPut, Path: "/v1/accounts/{name}", Scope: auth.Admin,
		Summary: "Create a console account, or replace its role and password", Errors: []int{http.StatusConflict},
		Description: "Replacing an account ends its sessions.",
	}, (*call).putAccount)
	manageRemoval(r, "remove-account", "/v1/accounts/{name}", "Remove a console account", (*control.Service).RemoveAccount)
}

func (r *controlRoutes) addTokens() {
	manage(r, &api.Route{
		ID: "list-tokens", Method: http.MethodGet, Path: "/v1/tokens", Scope: auth.Admin, Summary: "List API tokens, including expired ones",
	}, (*call).listTokens)
	manage(r, &api.Route{
		ID: "create-token", Method: http.MethodPost, Path: "/v1/tokens", Scope: auth.Admin,
		Summary: "Create an API token", Status: http.StatusCreated, Errors: []int{http.StatusConflict},
		Description: "Only this response has the secret.",
	}, (*call).createToken)
	manageRemoval(r, "revoke-token", "/v1/tokens/{name}", "Revoke an API token", (*control.Service).RevokeToken)
}

type accountList struct {
	Accounts []auth.Account `json:"accounts" nullable:"false"`
	Next     string         `json:"next,omitempty"`
}

func (c *call) listAccounts(ctx context.Context, in *Page) (*accountList, error) {
	all, err := auth.NewAccounts(c.Conn()).List(ctx)
	page, next := paginate(*in, all, func(a *auth.Account) string { return a.Name })
	return &accountList{page, next}, err
}

type putAccountRequest struct {
	Role     auth.Role `json:"role" enum:"reader,editor,admin"`
	Password string    `json:"password,omitempty" minLength:"12" maxLength:"72" doc:"At most 72 bytes. Generated if omitted."`
}

type storedAccount struct {
	auth.Account
	Password string `json:"password,omitempty" doc:"The generated password, which cannot be read again."`
}

func (c *call) putAccount(ctx context.Context, in *namedBody[putAccountRequest]) (*storedAccount, error) {
	out, password := &storedAccount{}, in.Body.Password
	if password == "" {
		password = rand.Text()
		out.Password = password
	}
	var err error
	out.Account, err = c.PutAccount(ctx, c.actor, in.Name, in.Body.Role, password)
	return out, err
}

type tokenList struct {
	Tokens []auth.Token `json:"tokens" nullable:"false"`
	Next   string       `json:"next,omitempty"`
}

func (c *call) listTokens(ctx context.Context, in *Page) (*tokenList, error) {
	all, err := auth.NewTokens(c.Conn()).List(ctx)
	page, next := paginate(*in, all, func(t *auth.Token) string { return t.Name })
	return &tokenList{page, next}, err
}

type createTokenRequest struct {
	Name      string     `json:"name" pattern:"^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$"`
	Scope     auth.Scope `json:"scope" enum:"lookup,read,edit,admin"`
	ExpiresIn string     `json:"expiresIn,omitempty" minLength:"1" example:"90d" doc:"A duration. The token never expires if this is omitted."`
}

type createdToken struct {
	auth.Token
	Secret string `json:"secret"`
}

func (c *call) createToken(ctx context.Context, in *struct{ Body createTokenRequest }) (out *createdToken, err error) {
	var lifetime audience.Millis
	if text := in.Body.ExpiresIn; text != "" {
		if lifetime, err = audience.ParseDuration(text); err != nil || lifetime <= 0 {
			return nil, control.Refusef(control.CodeInvalid, "expiresIn %q: want a positive duration, such as 12h or 90d", audience.ClipWord(text))
		}
	}
	out = &createdToken{Token: auth.Token{Name: in.Body.Name, Scope: in.Body.Scope}}
	out.Secret, err = c.CreateToken(ctx, c.actor, &out.Token, time.Duration(lifetime)*time.Millisecond)
	return out, err
}
