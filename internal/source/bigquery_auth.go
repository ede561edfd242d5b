package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	gojwt "github.com/golang-jwt/jwt/v5"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/jwt"
)

const (
	// TokenTimeout bounds a request for temporary credentials.
	TokenTimeout = 30 * time.Second
	// googleScopes includes Drive for the tables that are backed by Google Sheets.
	googleScopes = "https://www.googleapis.com/auth/bigquery,https://www.googleapis.com/auth/drive.readonly"
	// tokenResponseMax bounds the response of a metadata server.
	tokenResponseMax = 64 << 10
)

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
	if b.metadata != "" {
		return cachedToken(b.workloadToken), nil
	}
	text, err := ReadKeyFile(b.keyFile)
	if err != nil {
		return nil, err
	}
	var key googleKey
	err = json.Unmarshal(text, &key)
	knownType := key.Type == "service_account" || key.Type == "authorized_user"
	if err != nil || !knownType {
		return nil, errors.New("the key file is not JSON of type service_account or authorized_user")
	}
	if _, err := gojwt.ParseRSAPrivateKeyFromPEM([]byte(key.PrivateKey)); err != nil && key.Type == "service_account" {
		return nil, errors.New("the key file's private_key is not an RSA key in PEM format")
	}
	return cachedToken(func(ctx context.Context) (*oauth2.Token, error) { return key.exchange(ctx, transport) }), nil
}

func cachedToken(fetch func(context.Context) (*oauth2.Token, error)) func(context.Context) (string, error) {
	var token *oauth2.Token
	return func(ctx context.Context) (access string, err error) {
		if !token.Valid() {
			if token, err = fetch(ctx); err != nil {
				return "", fmt.Errorf("get an access token: %w", err)
			}
		}
		return token.AccessToken, nil
	}
}

// workloadToken asks the metadata server that the URL names for the token of the workload's service account.
func (b *bigQuery) workloadToken(ctx context.Context) (*oauth2.Token, error) {
	address := b.metadata + "/computeMetadata/v1/instance/service-accounts/default/token?scopes=" + url.QueryEscape(googleScopes)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Metadata-Flavor", "Google")
	// The server identifies its caller by the connection, so the request bypasses any proxy.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: TokenTimeout}
	received, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = received.Body.Close() }() // it was only read
	if status := received.StatusCode; status != http.StatusOK {
		return nil, &apiError{status: status, temporary: temporaryStatus(status), message: "the metadata server refused: check the workload's service account"}
	}
	token := new(oauth2.Token)
	if json.UnmarshalRead(io.LimitReader(received.Body, tokenResponseMax), token) != nil || token.AccessToken == "" {
		return nil, fmt.Errorf("%w: the metadata server sent no token", ErrResponse)
	}
	token.Expiry = time.Now().Add(time.Duration(token.ExpiresIn) * time.Second)
	return token, nil
}

// exchange does not quote a refusal's body, which may repeat the credentials.
func (k *googleKey) exchange(ctx context.Context, transport http.RoundTripper) (*oauth2.Token, error) {
	ctx, cancel := context.WithTimeout(ctx, TokenTimeout)
	defer cancel()
	ctx = context.WithValue(ctx, oauth2.HTTPClient, &http.Client{Transport: contextTransport{ctx, transport}})
	endpoint := oauth2.Endpoint{TokenURL: cmp.Or(k.TokenURI, "https://oauth2.googleapis.com/token"), AuthStyle: oauth2.AuthStyleInParams}
	user := oauth2.Config{ClientID: k.ClientID, ClientSecret: k.ClientSecret, Endpoint: endpoint}
	source := user.TokenSource(ctx, &oauth2.Token{RefreshToken: k.RefreshToken})
	if k.Type == "service_account" {
		account := jwt.Config{
			Email: k.ClientEmail, PrivateKey: []byte(k.PrivateKey), PrivateKeyID: k.PrivateKeyID,
			Scopes: strings.Split(googleScopes, ","), TokenURL: endpoint.TokenURL,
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
