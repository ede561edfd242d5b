package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

func (t Table) inS3() bool { return strings.HasPrefix(t.From, "s3://") }

// s3Location is a parsed s3://[KEY:SECRET@]bucket/prefix?endpoint=URL&region=NAME.
type s3Location struct {
	bucket, prefix, region string
	endpoint               *url.URL
	key, secret, token     string
	// A workload identity exchanges the token in tokenFile for temporary keys of a role.
	role, tokenFile, stsEndpoint string
}

// parseS3 takes credentials from the URL or from Table.Env, and from nowhere else.
func parseS3(t Table) (s3Location, error) {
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
	if l.secret, _ = u.User.Password(); u.User == nil && l.role+l.tokenFile == "" {
		l.key, l.secret, l.token = t.env("AWS_ACCESS_KEY_ID"), t.env("AWS_SECRET_ACCESS_KEY"), t.env("AWS_SESSION_TOKEN")
		if l.key == "" {
			l.role, l.tokenFile = t.env("AWS_ROLE_ARN"), t.env("AWS_WEB_IDENTITY_TOKEN_FILE")
		}
	}
	if hasKeys, hasRole := l.key != "" && l.secret != "", l.role != "" && l.tokenFile != ""; hasKeys == hasRole {
		return l, errors.New("expected one kind of S3 credentials: s3://KEY:SECRET@bucket/prefix, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"or the options role_arn and web_identity_token_file")
	}
	l.region = cmp.Or(options.Get("region"), t.env("AWS_REGION"), t.env("AWS_DEFAULT_REGION"))
	endpoint := cmp.Or(options.Get("endpoint"), t.env("AWS_ENDPOINT_URL_S3"), t.env("AWS_ENDPOINT_URL"))
	l.stsEndpoint = cmp.Or(options.Get("sts_endpoint"), t.env("AWS_ENDPOINT_URL_STS"))
	if endpoint == "" && l.region != "" {
		endpoint, l.stsEndpoint = "https://s3."+l.region+".amazonaws.com", cmp.Or(l.stsEndpoint, "https://sts."+l.region+".amazonaws.com")
	}
	l.endpoint, err = url.Parse(endpoint)
	if err != nil || l.endpoint.Host == "" || l.endpoint.Scheme != "http" && l.endpoint.Scheme != "https" || strings.Trim(l.endpoint.Path, "/") != "" {
		return l, errors.New("no S3 endpoint: add ?region=NAME for Amazon S3, or ?endpoint=https://HOST for another service")
	}
	if _, err := parseEndpoint(l.stsEndpoint); err != nil && l.key == "" {
		return l, errors.New("no STS endpoint for the role: add sts_endpoint=https://HOST")
	}
	return l, nil
}

// credentials returns the keys, or temporary ones that are renewed before they expire.
func (l *s3Location) credentials() *credentials.Credentials {
	if l.key != "" {
		return credentials.NewStaticV4(l.key, l.secret, l.token)
	}
	return credentials.New(&credentials.STSWebIdentity{
		Client: &http.Client{Timeout: tokenTimeout}, STSEndpoint: l.stsEndpoint, RoleARN: l.role,
		GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) {
			token, err := readKeyFile(l.tokenFile) // Kubernetes rotates it
			return &credentials.WebIdentityToken{Token: strings.TrimSpace(string(token))}, err
		},
	})
}

// bucket is one object, or the objects under a prefix.
type bucket struct {
	s3Location
	client *minio.Client
	base   string // the prefix to which entry names are relative
}

func openS3(t Table) (*bucket, error) {
	l, err := parseS3(t)
	if err != nil {
		return nil, err
	}
	secure := l.endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	t.route(transport)
	client, err := minio.New(l.endpoint.Host, &minio.Options{
		Creds: l.credentials(), Secure: secure, Transport: transport,
		Region: cmp.Or(l.region, "us-east-1"), MaxRetries: 5,
	})
	b := &bucket{s3Location: l, client: client, base: l.prefix}
	if l.prefix != "" && !strings.HasSuffix(l.prefix, "/") {
		b.base += "/" // customers must not include customers_old
	}
	return b, err
}

func (b *bucket) list(ctx context.Context) ([]entry, error) {
	var entries []entry
	for object := range b.client.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: b.base, Recursive: true}) {
		name := strings.TrimPrefix(object.Key, b.base)
		switch {
		case object.Err != nil:
			return nil, object.Err
		case len(entries) >= filesMax:
			return nil, errManyFiles
		case !strings.HasSuffix(object.Key, "/") || staging.MatchString(name):
			entries = append(entries, entry{name, object.Size, object.ETag})
		}
	}
	return entries, context.Cause(ctx)
}

// read reads the object that the prefix names or, if there is none, the parts under it.
func (b *bucket) read(ctx context.Context, in *input, read func(*input) error) error {
	if b.base == b.prefix {
		return readParts(ctx, b, in, read)
	}
	info, err := b.client.StatObject(ctx, b.bucket, b.prefix, minio.StatObjectOptions{})
	if status := minio.ToErrorResponse(err).StatusCode; status != 0 && status != http.StatusNotFound {
		// A role that may read only the parts is refused too, so the error counts only if there are none.
		if parts, unlisted := b.list(ctx); unlisted == nil && len(parts) == 0 {
			return fmt.Errorf("cannot read the object (HTTP %d): %w", status, err)
		}
	}
	if err != nil || info.Size == 0 { // the listing reports any lasting error
		return readParts(ctx, b, in, read)
	}
	b.base, in.name = path.Split(b.prefix)
	return b.with(ctx, entry{in.name, info.Size, info.ETag}, in, read)
}

func (b *bucket) with(ctx context.Context, e entry, in *input, read func(*input) error) error {
	body, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.bucket, b.base+e.name, minio.GetObjectOptions{})
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // it was only read
	if info.Size != e.size || info.ETag != "" && e.version != "" && info.ETag != e.version {
		return ErrChanged
	}
	in.bytes = body
	return read(in)
}

// s3Name returns an S3 URL without credentials and options.
func s3Name(from string) string {
	u, err := url.Parse(from)
	if err != nil || strings.Contains(u.Host, ":") || u.Fragment != "" { // a secret that is not percent-encoded
		return "s3://"
	}
	return "s3://" + u.Host + u.Path
}
