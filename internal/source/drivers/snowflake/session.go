package snowflake

import (
	"context"
	"crypto/tls"
	"database/sql/driver"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/snowflakedb/gosnowflake/v2"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/jsonvalue"
	"github.com/usher-audiences/usher/internal/source/snowflakeenv"
)

const snowflakeLoginTimeout = time.Minute

// errSnowflakeEnv is initialized after the driver, which this package imports.
var errSnowflakeEnv = snowflakeenv.Restore()

// prepareSnowflake makes the settings that the driver has only for the whole process.
var prepareSnowflake = sync.OnceValue(func() error {
	return errors.Join(
		errSnowflakeEnv,
		os.Setenv("SNOWFLAKE_DISABLE_PLATFORM_DETECTION", "true"), // it probes cloud metadata addresses
		os.Setenv("SF_DISABLE_MINICORE", "true"),                  // a native library
		os.Unsetenv("SNOWFLAKE_RUNNING_INSIDE_SPCS"),              // every login would carry the container's service token
		gosnowflake.GetLogger().SetLogLevel("OFF"),                // its errors have signed URLs
	)
})

// connect logs in. The context governs the whole session.
func (s *snowflake) connect(ctx context.Context, transport http.RoundTripper) (conn driver.Conn, err error) {
	if err := prepareSnowflake(); err != nil {
		return nil, err
	}
	config := s.config
	if s.keyFile != "" {
		if config.PrivateKey, err = s.privateKey(); err != nil {
			return nil, err
		}
	}
	config.Transporter, config.LoginTimeout = transport, snowflakeLoginTimeout //nolint:staticcheck,nolintlint // the deprecated field has no successor
	// The driver holds the current chunk of a result and those that it has fetched ahead.
	config.Params = map[string]*string{"client_prefetch_threads": new("2"), "client_result_chunk_size": new("48")}

	// Unless it is given a client configuration file, the driver searches for one.
	dir, err := os.MkdirTemp("", "usher-snowflake-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // it holds nothing of value
	config.ClientConfigFile = filepath.Join(dir, "config.json")
	settings := fmt.Appendf(nil, `{"common":{"log_level":"OFF","log_path":%s}}`, jsonvalue.AppendText(nil, []byte(dir)))
	if err := os.WriteFile(config.ClientConfigFile, settings, 0o600); err != nil {
		return nil, err
	}
	return gosnowflake.NewConnector(gosnowflake.SnowflakeDriver{}, config).Connect(ctx)
}

// querySnowflake runs one statement. The driver decodes the first chunk of the result here,
// and panics if a column's data is not of the announced type.
func querySnowflake(ctx context.Context, conn driver.Conn, statement string) (result driver.RowsColumnTypeDatabaseTypeName, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: the driver cannot decode a column; cast it to VARIANT or VARCHAR: %v", source.ErrResponse, cause)
		}
	}()
	rows, err := conn.(driver.QueryerContext).QueryContext(gosnowflake.WithMultiStatement(ctx, 1), statement, nil)
	if err != nil {
		return nil, err
	}
	return rows.(driver.RowsColumnTypeDatabaseTypeName), nil
}

// snowflakeTransport carries every request of one session.
type snowflakeTransport struct {
	base *http.Transport
	// fail ends the read with an error that the driver would retry in vain.
	fail context.CancelCauseFunc
}

func newSnowflakeTransport(fail context.CancelCauseFunc) snowflakeTransport {
	return snowflakeTransport{http.DefaultTransport.(*http.Transport).Clone(), fail}
}

// RoundTrip implements [http.RoundTripper].
func (t snowflakeTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	switch request.URL.Path {
	case "/telemetry/send": // the server decides whether the driver sends it
		return refuse(request), nil
	case "/queries/v1/abort-request", "/session":
		// An interrupted read waits for the abort and the logout, so each gets one short attempt.
		response, err := (&http.Client{Transport: t.base, Timeout: source.CancelTimeout}).Do(request)
		if err == nil {
			if response.StatusCode == http.StatusOK {
				return response, nil
			}
			_ = response.Body.Close() // it is not read
		}
		return refuse(request), nil
	}
	response, err := t.base.RoundTrip(request)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted || errors.Is(err, source.ErrPrivate) {
		t.fail(err)
	}
	return response, err
}

// refuse answers a request locally, with a status that the driver does not retry.
func refuse(request *http.Request) *http.Response {
	if request.Body != nil {
		_ = request.Body.Close() // it is in memory
	}
	return &http.Response{StatusCode: http.StatusForbidden, Body: http.NoBody, Request: request}
}

// redactedError is an error whose message had secrets removed.
type redactedError struct {
	message string
	cause   error
}

func (e *redactedError) Error() string { return e.message }
func (e *redactedError) Unwrap() error { return e.cause }

// urlQuery matches the query of a URL, which for a chunk of a result is a signature.
var urlQuery = regexp.MustCompile(`(https?://[^\s"?]+)\?[^\s"]*`)

// explain returns an error of the driver on one line and without secrets.
func (s *snowflake) explain(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	message := err.Error()
	// Snowflake issues no shorter secret, and replacing one would garble ordinary words.
	if secret := s.config.Password + s.config.Token; len(secret) >= 6 {
		message = strings.ReplaceAll(message, secret, "[secret]")
	}
	return &redactedError{urlQuery.ReplaceAllString(strings.Join(strings.Fields(message), " "), "$1"), err}
}
