package fcm

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/jwt"

	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// account is a Google service account's key file. Other kinds of Google
// credentials are refused: they can name programs to run and URLs to fetch.
type account struct {
	Type         string `json:"type"`
	ProjectID    string `json:"project_id"`
	PrivateKeyID string `json:"private_key_id"`
	PrivateKey   string `json:"private_key"`
	ClientEmail  string `json:"client_email"`
	TokenURI     string `json:"token_uri"`
}

// readAccount reads the key's JSON, or the file that credentials names.
func readAccount(credentials string) (*account, error) {
	if !strings.HasPrefix(strings.TrimSpace(credentials), "{") {
		var err error
		if credentials, err = outbound.ReadSecretFile(credentials); err != nil {
			return nil, preset.Invalid("credentials", "the key file %w", err)
		}
	}
	var a account
	if json.Unmarshal([]byte(credentials), &a) != nil || a.Type != "service_account" || a.ProjectID == "" || a.ClientEmail == "" {
		return nil, preset.Invalid("credentials", "expected a service account's JSON key, with type, project_id, client_email and private_key")
	}
	if block, _ := pem.Decode([]byte(a.PrivateKey)); block != nil {
		_, notPKCS8 := x509.ParsePKCS8PrivateKey(block.Bytes)
		if _, notPKCS1 := x509.ParsePKCS1PrivateKey(block.Bytes); notPKCS8 == nil || notPKCS1 == nil {
			return &a, nil
		}
	}
	return nil, preset.Invalid("credentials", "private_key is not a PEM-encoded key")
}

// authorizer exchanges the service account's key for access tokens.
type authorizer struct {
	token atomic.Pointer[oauth2.Token]
}

func (a *authorizer) dropToken() { a.token.Store(nil) }

func (a *authorizer) configure(access *outbound.Access) (outbound.Authorizer, error) {
	key, err := readAccount(access.Credentials)
	if err != nil {
		return nil, err
	}
	a.dropToken()
	config := &jwt.Config{
		Email: key.ClientEmail, PrivateKey: []byte(key.PrivateKey), PrivateKeyID: key.PrivateKeyID,
		Scopes:   []string{"https://www.googleapis.com/auth/firebase.messaging"},
		TokenURL: cmp.Or(key.TokenURI, "https://oauth2.googleapis.com/token"),
	}
	turn := make(chan struct{}, 1) // one token request at a time
	return func(ctx context.Context, r *outbound.Request) error {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			return ctx.Err()
		}
		token := a.token.Load()
		if !token.Valid() {
			var err error
			if token, err = fetchToken(ctx, config, access.Client); err != nil {
				return err
			}
			a.token.Store(token)
		}
		r.Header.Set("Authorization", "Bearer "+token.AccessToken)
		if r.URL.Path == path {
			r.URL.Path, r.URL.RawPath = strings.Replace(path, "PROJECT", key.ProjectID, 1), ""
		}
		return nil
	}, nil
}

// tokenTransport gives the library's request a context, and keeps the error that
// the library flattens to text.
type tokenTransport struct {
	ctx  context.Context
	next http.RoundTripper
	err  error
}

func (t *tokenTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r.WithContext(t.ctx))
	t.err = err
	return response, err
}

// fetchToken never quotes the response, which may hold a token or the assertion.
func fetchToken(ctx context.Context, config *jwt.Config, client *http.Client) (*oauth2.Token, error) {
	ctx, cancel := context.WithTimeout(ctx, client.Timeout)
	defer cancel()
	transport := &tokenTransport{ctx: ctx, next: client.Transport}
	client = &http.Client{Transport: transport, CheckRedirect: client.CheckRedirect}
	token, err := config.TokenSource(context.WithValue(ctx, oauth2.HTTPClient, client)).Token()
	refused, isRefusal := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case transport.err != nil:
		return nil, fmt.Errorf("get an access token from the key's token_uri: %w", transport.err)
	case isRefusal:
		status := refused.Response.StatusCode
		if outcome := preset.Classify(status); outcome == preset.Retry || outcome == preset.Throttled {
			return nil, fmt.Errorf("get an access token: status %d", status)
		}
		return nil, fmt.Errorf("%w: the service account was refused with status %d; check its key and this machine's clock", outbound.ErrSecret, status)
	case err != nil || token.AccessToken == "":
		return nil, errors.New("get an access token: the response is invalid")
	}
	return token, nil
}
