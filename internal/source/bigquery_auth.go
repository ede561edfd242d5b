package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/go-json-experiment/json"
	gojwt "github.com/golang-jwt/jwt/v5"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/jwt"
)

const tokenTimeout = 30 * time.Second

// googleKey is a service account's key, or the file that gcloud writes for a user. Other
// kinds of Google credentials can name programs to run and metadata addresses to fetch.
type googleKey struct {
	Type         string `json:"type"`
	TokenURI     string `json:"token_uri"`
	ClientEmail  string `json:"client_email"`
	PrivateKey   string `json:"private_key"`
	PrivateKeyID string `json:"private_key_id"`
	ClientID     string `json:"client_id"`
	ClientSecret string `json:"client_secret"`
	RefreshToken string `json:"refresh_token"`
}

// tokens returns a function that supplies access tokens and renews them before they expire.
func (b *bigQuery) tokens(transport http.RoundTripper) (func(context.Context) (string, error), error) {
	if b.token != "" {
		return func(context.Context) (string, error) { return b.token, nil }, nil
	}
	text, err := readKeyFile(b.keyFile)
	if err != nil {
		return nil, err
	}
	var key googleKey
	if json.Unmarshal(text, &key) != nil || key.Type != "service_account" && key.Type != "authorized_user" {
		return nil, errors.New("the key file is not JSON of type service_account or authorized_user")
	}
	if _, err := gojwt.ParseRSAPrivateKeyFromPEM([]byte(key.PrivateKey)); err != nil && key.Type == "service_account" {
		return nil, errors.New("the key file's private_key is not an RSA key in PEM format")
	}
	var token *oauth2.Token
	return func(ctx context.Context) (access string, err error) {
		if !token.Valid() {
			if token, err = key.exchange(ctx, transport); err != nil {
				return "", fmt.Errorf("get an access token: %w", err)
			}
		}
		return token.AccessToken, nil
	}, nil
}

// exchange does not quote a refusal's body, which may repeat the credentials.
func (k *googleKey) exchange(ctx context.Context, transport http.RoundTripper) (*oauth2.Token, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	ctx = context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: contextTransport{ctx, transport}})
	endpoint := oauth2.Endpoint{TokenURL: cmp.Or(k.TokenURI, "https://oauth2.googleapis.com/token"), AuthStyle: oauth2.AuthStyleInParams}
	user := oauth2.Config{ClientID: k.ClientID, ClientSecret: k.ClientSecret, Endpoint: endpoint}
	source := user.TokenSource(ctx, &oauth2.Token{RefreshToken: k.RefreshToken})
	if k.Type == "service_account" {
		account := jwt.Config{
			Email: k.ClientEmail, PrivateKey: []byte(k.PrivateKey), PrivateKeyID: k.PrivateKeyID,
			Scopes: []string{"https://www.googleapis.com/auth/bigquery"}, TokenURL: endpoint.TokenURL,
		}
		source = account.TokenSource(ctx)
	}
	token, err := source.Token()
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := refusal.Response.StatusCode
		return nil, &apiError{status: status, temporary: temporaryStatus(status), message: "the key was refused: check it and this machine's clock"}
	}
	return token, err
}

// contextTransport adds the context that package jwt leaves out of its request.
type contextTransport struct {
	ctx  context.Context
	next http.RoundTripper
}

func (t contextTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.next.RoundTrip(r.WithContext(t.ctx))
}
