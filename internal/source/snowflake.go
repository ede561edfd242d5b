package source

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/golang-jwt/jwt/v5"
	"github.com/google/uuid"
	"github.com/youmark/pkcs8"
)

// snowflake is a parsed snowflake://USER[:TOKEN]@ACCOUNT/DATABASE/SCHEMA?OPTIONS. It reads
// through the SQL API: the Go driver links three cloud SDKs and probes metadata services.
type snowflake struct {
	account, user, endpoint    string
	token, keyFile, passphrase string
	request                    snowflakeRequest
}

type snowflakeRequest struct {
	Statement string `json:"statement"`
	Database  string `json:"database,omitempty"`
	Schema    string `json:"schema,omitempty"`
	Warehouse string `json:"warehouse,omitempty"`
	Role      string `json:"role,omitempty"`
}

type snowflakeResult struct {
	Handle   string `json:"statementHandle"`
	Metadata struct {
		Rows       int64             `json:"numRows"`
		Columns    []snowflakeColumn `json:"rowType"`
		Partitions []struct{}        `json:"partitionInfo"`
	} `json:"resultSetMetaData"`
}

var (
	snowflakeAccount = regexp.MustCompile(`^[\w-]+(\.[\w-]+)*$`)
	plainIdentifier  = regexp.MustCompile(`^[A-Za-z_][\w$]*$`)
)

func snowflakeReader(t Table, u *url.URL) (reader, error) {
	path := append(strings.Split(strings.Trim(u.Path, "/"), "/"), "")
	if !snowflakeAccount.MatchString(u.Host) || u.User.Username() == "" || len(path) > 3 {
		return nil, errors.New("expected snowflake://USER@ACCOUNT/DATABASE/SCHEMA?warehouse=NAME, with any :TOKEN after the user percent-encoded")
	}
	options, err := warehouseOptions(u, "warehouse", "role", "private_key_file", "private_key_passphrase", "endpoint")
	if err != nil {
		return nil, err
	}
	s := &snowflake{user: u.User.Username(), keyFile: options.Get("private_key_file"), request: snowflakeRequest{
		Database: snowflakeName(path[0]), Schema: snowflakeName(path[1]),
		Warehouse: snowflakeName(options.Get("warehouse")), Role: snowflakeName(options.Get("role")),
	}}
	s.account, _, _ = strings.Cut(u.Host, ".") // a region may follow
	s.passphrase = cmp.Or(options.Get("private_key_passphrase"), t.env("SNOWFLAKE_PRIVATE_KEY_PASSPHRASE"))
	if s.token, _ = u.User.Password(); s.token+s.keyFile == "" {
		s.token, s.keyFile = strings.TrimSpace(t.env("SNOWFLAKE_TOKEN")), t.env("SNOWFLAKE_PRIVATE_KEY_FILE")
	}
	if s.token+s.keyFile == "" {
		return nil, errors.New("no Snowflake credentials: add ?private_key_file=FILE, or an access token as USER:TOKEN@")
	}
	host := strings.ReplaceAll(strings.ToLower(u.Host), "_", "-")
	if !strings.Contains(host, ".snowflakecomputing.") {
		host += ".snowflakecomputing.com"
	}
	if s.endpoint, err = parseEndpoint(cmp.Or(options.Get("endpoint"), "https://"+host)); err != nil {
		return nil, err
	}
	// The query becomes a subquery, so it needs one of these to add a statement of its own.
	if query := strings.TrimRight(t.Query, "; \t\r\n"); t.ReadOnly && (strings.Contains(query, ";") || strings.Contains(query, "->>")) {
		return nil, errors.New("a read-only Snowflake query cannot contain ; or ->>, even in a string or a comment")
	}
	return s.read, nil
}

// snowflakeName resolves an identifier as Snowflake does: it is uppercase unless quoted.
func snowflakeName(name string) string {
	if plainIdentifier.MatchString(name) {
		return strings.ToUpper(name)
	}
	if len(name) > 2 && name[0] == '"' && name[len(name)-1] == '"' {
		return strings.ReplaceAll(name[1:len(name)-1], `""`, `"`)
	}
	return name
}

func quoteSnowflake(name string) string {
	return `"` + strings.ReplaceAll(snowflakeName(name), `"`, `""`) + `"`
}

func (s *snowflake) read(ctx context.Context, t Table, each func(Row) error) ([]string, error) {
	c, err := s.client()
	if err != nil {
		return nil, err
	}
	defer c.http.CloseIdleConnections()
	request := s.request
	request.Statement = t.warehouseSQL(quoteSnowflake, "%s >= %s")
	var result snowflakeResult
	// With these options a repeated request does not run the statement again.
	if _, err := c.call(ctx, "/api/v2/statements?async=true&retry=true&requestId="+uuid.NewString(), request, &result); err != nil {
		return nil, err
	}
	if result.Handle == "" {
		return nil, fmt.Errorf("%w: no statement handle", errResponse)
	}
	statement := "/api/v2/statements/" + url.PathEscape(result.Handle)
	var page *response
	if err := c.await(ctx, statement+"/cancel", func() (done bool, err error) {
		page, err = c.call(ctx, statement, nil, &result)
		return err == nil && page.status == http.StatusOK, err
	}); err != nil {
		return nil, err
	}
	rows, err := t.resultRows(snowflakeColumns(result.Metadata.Columns), each)
	if err != nil {
		return nil, err
	}
	for next := 1; ; next++ {
		if err := eachElement[[]jsontext.Value](page, "data", rows.add); err != nil {
			return nil, err
		}
		if next >= len(result.Metadata.Partitions) {
			return rows.finish(result.Metadata.Rows)
		}
		if page, err = c.call(ctx, statement+"?partition="+strconv.Itoa(next), nil, nil); err != nil {
			return nil, err
		}
	}
}

func (s *snowflake) client() (c *apiClient, err error) {
	c = newAPIClient(s.endpoint, func(r *response, e *apiError) {
		var body struct {
			Code    string `json:"code"`
			Message string `json:"message"`
		}
		_ = r.decode(&body) // a proxy's error page leaves only the status
		e.code, e.message = body.Code, body.Message
		if e.status == http.StatusUnauthorized && s.keyFile == "" {
			e.message += " Snowflake needs a key pair or an access token here, not a password."
		}
	})
	if s.keyFile == "" {
		c.token = func(context.Context) (string, error) { return s.token, nil }
		return c, nil
	}
	c.header.Set("X-Snowflake-Authorization-Token-Type", "KEYPAIR_JWT")
	c.token, err = s.signer()
	return c, err
}

// signer returns a function that signs a token for each request, so that none expires
// during a long read.
func (s *snowflake) signer() (func(context.Context) (string, error), error) {
	text, err := readKeyFile(s.keyFile)
	if err != nil {
		return nil, err
	}
	key, err := jwt.ParseRSAPrivateKeyFromPEM(text)
	if block, _ := pem.Decode(text); block != nil && block.Type == "ENCRYPTED PRIVATE KEY" {
		if key, err = pkcs8.ParsePKCS8PrivateKeyRSA(block.Bytes, []byte(s.passphrase)); err != nil {
			return nil, errors.New("cannot decrypt the private key: check its passphrase; the encryption must be PKCS #5 v2")
		}
	}
	if err != nil {
		return nil, errors.New("the key file holds no RSA private key in PEM format")
	}
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		return nil, err
	}
	fingerprint := sha256.Sum256(public)
	subject := strings.ToUpper(s.account + "." + s.user)
	issuer := subject + ".SHA256:" + base64.StdEncoding.EncodeToString(fingerprint[:])
	return func(context.Context) (string, error) {
		now := time.Now()
		claims := jwt.MapClaims{"iss": issuer, "sub": subject, "iat": now.Unix(), "exp": now.Add(10 * time.Minute).Unix()}
		return jwt.NewWithClaims(jwt.SigningMethodRS256, claims).SignedString(key)
	}, nil
}
