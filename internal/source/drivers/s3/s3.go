// Package s3 lets package source read S3 and compatible object stores.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/usher-audiences/usher/internal/source"
)

func init() { source.RegisterS3(open) }

// s3Location is a parsed s3://[KEY:SECRET@]bucket/prefix?endpoint=URL&region=NAME.
type s3Location struct {
	bucket, prefix, region string
	endpoint               *url.URL
	key, secret, token     string
	// A workload identity exchanges the token in tokenFile for temporary keys of a role.
	role, tokenFile, stsEndpoint string
}

// parseS3 takes credentials from the URL or from Table.Env, and from nowhere else.
func parseS3(t source.Table) (s3Location, error) {
	u, err := url.Parse(t.From)
	if err != nil || u.Host == "" || strings.Contains(u.Host, ":") || u.Fragment != "" {
		// The cause may quote the secret.
		return s3Location{}, errors.New("expected s3://bucket/prefix?endpoint=URL&region=NAME, with any KEY:SECRET@ percent-encoded")
	}
	options := u.Query()
	for name := range options {
		if known := []string{"endpoint", "region", "role_arn", "web_identity_token_file", "sts_endpoint"}; !slices.Contains(known, name) {
			return s3Location{}, fmt.Errorf("unknown S3 option %q: expected %s", name, strings.Join(known, ", "))
		}
	}
	l := s3Location{bucket: u.Host, prefix: strings.TrimPrefix(u.Path, "/"), key: u.User.Username()}
	l.role, l.tokenFile = options.Get("role_arn"), options.Get("web_identity_token_file")
	l.secret, _ = u.User.Password()
	if u.User == nil && l.role+l.tokenFile == "" {
		l.key = source.Getenv(t, "AWS_ACCESS_KEY_ID")
		l.secret = source.Getenv(t, "AWS_SECRET_ACCESS_KEY")
		l.token = source.Getenv(t, "AWS_SESSION_TOKEN")
		if l.key == "" {
			l.role, l.tokenFile = source.Getenv(t, "AWS_ROLE_ARN"), source.Getenv(t, "AWS_WEB_IDENTITY_TOKEN_FILE")
		}
	}
	if hasKeys, hasRole := l.key != "" && l.secret != "", l.role != "" && l.tokenFile != ""; hasKeys == hasRole {
		return l, errors.New("expected one kind of S3 credentials: s3://KEY:SECRET@bucket/prefix, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"or the options role_arn and web_identity_token_file")
	}
	l.region = cmp.Or(options.Get("region"), source.Getenv(t, "AWS_REGION"), source.Getenv(t, "AWS_DEFAULT_REGION"))
	endpoint := cmp.Or(options.Get("endpoint"), source.Getenv(t, "AWS_ENDPOINT_URL_S3"), source.Getenv(t, "AWS_ENDPOINT_URL"))
	l.stsEndpoint = cmp.Or(options.Get("sts_endpoint"), source.Getenv(t, "AWS_ENDPOINT_URL_STS"))
	if endpoint == "" && l.region != "" {
		endpoint, l.stsEndpoint = "https://s3."+l.region+".amazonaws.com", cmp.Or(l.stsEndpoint, "https://sts."+l.region+".amazonaws.com")
	}
	l.endpoint, err = url.Parse(endpoint)
	if err != nil || !isServerRoot(l.endpoint) {
		return l, errors.New("no S3 endpoint: add ?region=NAME for Amazon S3, or ?endpoint=https://HOST for another service")
	}
	if _, err := source.ParseEndpoint(l.stsEndpoint); err != nil && l.key == "" {
		return l, errors.New("no STS endpoint for the role: add sts_endpoint=https://HOST")
	}
	return l, nil
}

// isServerRoot reports whether a URL names an HTTP server, and no path on it.
func isServerRoot(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	return isHTTP && u.Host != "" && strings.Trim(u.Path, "/") == ""
}

// credentials returns the keys, or temporary ones that are renewed before they expire.
func (l *s3Location) credentials() *credentials.Credentials {
	if l.key != "" {
		return credentials.NewStaticV4(l.key, l.secret, l.token)
	}
	return credentials.New(&credentials.STSWebIdentity{
		Client: &http.Client{Timeout: source.TokenTimeout}, STSEndpoint: l.stsEndpoint, RoleARN: l.role,
		GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) {
			token, err := source.ReadKeyFile(l.tokenFile) // Kubernetes rotates it
			return &credentials.WebIdentityToken{Token: strings.TrimSpace(string(token))}, err
		},
	})
}

// bucket is one object, or the objects under a prefix.
type bucket struct {
	s3Location
	table  source.Table
	client *minio.Client // set by Locate
	base   string        // the prefix to which object names are relative
}

func open(t source.Table) (source.Bucket, error) {
	l, err := parseS3(t)
	if err != nil {
		return nil, err
	}
	b := &bucket{s3Location: l, table: t, base: l.prefix}
	if l.prefix != "" && !strings.HasSuffix(l.prefix, "/") {
		b.base += "/" // customers must not include customers_old
	}
	return b, nil
}

func (b *bucket) connect() error {
	secure := b.endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return err
	}
	source.Route(b.table, transport)
	b.client, err = minio.New(b.endpoint.Host, &minio.Options{
		Creds: b.credentials(), Secure: secure, Transport: transport,
		Region: cmp.Or(b.region, s3utils.GetRegionFromURL(*b.endpoint), "us-east-1"), MaxRetries: 5,
	})
	if err != nil {
		return err
	}
	// By default the client replaces Amazon's host with the dual-stack one, which private endpoints do not resolve.
	b.client.SetS3EnableDualstack(strings.Contains(b.endpoint.Hostname(), "dualstack"))
	return nil
}

// Locate implements [source.Bucket].
func (b *bucket) Locate(ctx context.Context) (one *source.Object, _ error) {
	if err := b.connect(); err != nil || b.base == b.prefix {
		return nil, err
	}
	info, err := b.client.StatObject(ctx, b.bucket, b.prefix, minio.StatObjectOptions{})
	// A role that may read only the parts is refused too, so the error counts only if there are none.
	if status := minio.ToErrorResponse(err).StatusCode; status != 0 && status != http.StatusNotFound && b.isEmpty(ctx) {
		return nil, fmt.Errorf("cannot read the object (HTTP %d): %w", status, err)
	}
	if err == nil && info.Size != 0 { // otherwise, the listing reports any lasting error
		one = &source.Object{Size: info.Size, Version: info.ETag}
		b.base, one.Name = path.Split(b.prefix)
	}
	return one, nil
}

// isEmpty reports whether the prefix can be listed, and has no parts.
func (b *bucket) isEmpty(ctx context.Context) bool {
	for o, err := range b.List(ctx) {
		if err != nil || !o.IsPlainFolder() {
			return false
		}
	}
	return ctx.Err() == nil
}

// List implements [source.Bucket].
func (b *bucket) List(ctx context.Context) iter.Seq2[source.Object, error] {
	return func(yield func(source.Object, error) bool) {
		for o := range b.client.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: b.base, Recursive: true}) {
			if !yield(source.Object{Name: strings.TrimPrefix(o.Key, b.base), Size: o.Size, Version: o.ETag}, o.Err) {
				return
			}
		}
	}
}

// Get implements [source.Bucket].
func (b *bucket) Get(ctx context.Context, o source.Object) (io.ReadCloser, error) {
	body, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.bucket, b.base+o.Name, minio.GetObjectOptions{})
	if err != nil {
		return nil, err
	}
	replaced := info.ETag != "" && o.Version != "" && info.ETag != o.Version
	if replaced || info.Size != o.Size {
		_ = body.Close() // it is not read
		return nil, source.ErrChanged
	}
	return body, nil
}
