package source

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"github.com/klauspost/compress/gzip"

	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// responseMax bounds one page of a result as it is transferred, usually compressed.
	responseMax = 256 << 20
	// attemptsMax gives a request about a minute of retries.
	attemptsMax    = 10
	requestTimeout = 5 * time.Minute
	// CancelTimeout bounds the request that cancels a query.
	CancelTimeout = 5 * time.Second
	backoffMin    = 100 * time.Millisecond
	backoffMax    = 30 * time.Second
	pollMax       = 5 * time.Second
)

// apiError is a warehouse's refusal of a request.
type apiError struct {
	status        int
	code, message string
	// temporary marks a refusal that a retry may overcome.
	temporary  bool
	retryAfter string
}

func (e *apiError) Error() string {
	if e.code == "" {
		return fmt.Sprintf("%s (HTTP %d)", e.message, e.status)
	}
	return fmt.Sprintf("%s (HTTP %d, %s)", e.message, e.status, e.code)
}

func temporaryStatus(status int) bool {
	serverFailed := status >= http.StatusInternalServerError && status != http.StatusNotImplemented
	return status == http.StatusTooManyRequests || serverFailed
}

// response is a complete HTTP response. Its body stays compressed, so that a failed
// transfer can be retried before any of its rows is delivered.
type response struct {
	body    []byte
	gzipped bool
}

func (r *response) decode(into any, options ...json.Options) (err error) {
	var body io.Reader = bytes.NewReader(r.body)
	if r.gzipped {
		body, err = gzip.NewReader(body)
	}
	if err == nil {
		err = json.UnmarshalRead(body, into, options...)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrResponse, err)
	}
	return nil
}

// eachRow decodes the rows of a page one at a time, so that only one is in memory.
func (r *response) eachRow(each func([]jsontext.Value) error) error {
	type row struct{}
	var page struct {
		Rows []row `json:"rows"`
	}
	var failed error // of each
	deliver := json.UnmarshalFromFunc(func(d *jsontext.Decoder, _ *row) error {
		var record bigQueryRecord
		if err := json.UnmarshalDecode(d, &record); err != nil {
			return err
		}
		failed = each(record.cells())
		return failed
	})
	err := r.decode(&page, json.WithUnmarshalers(deliver))
	return cmp.Or(failed, err)
}

// apiClient calls BigQuery's REST API. Every request must be safe to repeat.
type apiClient struct {
	http http.Client
	base string
	// token returns the bearer token for a request.
	token func(context.Context) (string, error)
}

// call sends a POST, or a GET if body is nil, and decodes the response unless into is nil.
// Network errors and temporary refusals are retried with exponential backoff. review, if set,
// sees each refusal first, and may change whether it is temporary.
func (c *apiClient) call(ctx context.Context, path string, body, into any, review func(context.Context, *apiError)) (*response, error) {
	for attempt := 1; ; attempt++ {
		r, err := c.send(ctx, path, body)
		if err == nil && into != nil {
			return r, r.decode(into)
		}
		refusal, refused := errors.AsType[*apiError](err)
		if refused && review != nil {
			review(ctx, refusal)
		}
		_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
		refusedPermanently := refused && !refusal.temporary
		if err == nil || refusedPermanently || untrusted || errors.Is(err, ErrResponse) {
			return r, err
		}
		if attempt == attemptsMax {
			return nil, fmt.Errorf("gave up after %d attempts: %w", attempt, err)
		}
		wait := retry.Backoff(attempt-1, backoffMin, backoffMax)
		wait += rand.N(wait / 2)
		if refused {
			if seconds, err := strconv.ParseUint(refusal.retryAfter, 10, 16); err == nil {
				wait = min(time.Duration(seconds)*time.Second, backoffMax)
			}
		}
		if stopped := retry.Sleep(ctx, wait); stopped != nil {
			return nil, fmt.Errorf("%w; last attempt: %w", stopped, err)
		}
	}
}

func (c *apiClient) send(ctx context.Context, path string, body any) (*response, error) {
	method, payload := http.MethodGet, new(bytes.Buffer)
	if body != nil {
		method = http.MethodPost
		if err := json.MarshalWrite(payload, body); err != nil {
			return nil, &apiError{status: http.StatusBadRequest, message: "the query is not valid UTF-8"}
		}
	}
	token, err := c.token(ctx)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, method, c.base+path, payload)
	if err != nil {
		return nil, err
	}
	request.Header = http.Header{
		"Authorization": {"Bearer " + token},
		"Accept":        {"application/json"}, "Content-Type": {"application/json"}, "Accept-Encoding": {"gzip"},
		"User-Agent": {"usher (gzip)"}, // Google compresses only for such an agent
	}
	received, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = received.Body.Close() }() // it was only read
	r := &response{gzipped: received.Header.Get("Content-Encoding") == "gzip"}
	if r.body, err = io.ReadAll(io.LimitReader(received.Body, responseMax+1)); err != nil {
		return nil, err
	}
	if len(r.body) > responseMax {
		return nil, fmt.Errorf("%w: a page is larger than %d MiB", ErrResponse, responseMax>>20)
	}
	if received.StatusCode == http.StatusOK {
		return r, nil
	}
	refusal := &apiError{status: received.StatusCode, temporary: temporaryStatus(received.StatusCode), retryAfter: received.Header.Get("Retry-After")}
	explainBigQuery(r, refusal)
	if refusal.message == "" {
		refusal.message = http.StatusText(received.StatusCode)
	}
	refusal.message = strings.ReplaceAll(strings.Join(strings.Fields(refusal.message), " "), token, "[token]")
	return nil, refusal
}

// await calls poll, at growing intervals, until a query is done. If it gives up, it
// posts to cancelPath, because a running query costs money.
func (c *apiClient) await(ctx context.Context, cancelPath string, poll func() (done bool, err error)) error {
	for n := 0; ; n++ {
		done, err := poll()
		if err == nil && done {
			return nil
		}
		if err == nil {
			err = retry.Sleep(ctx, retry.Backoff(n, backoffMin, pollMax))
		}
		if err != nil {
			ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), CancelTimeout)
			_, _ = c.send(ctx, cancelPath, struct{}{}) // err says why the read failed
			stop()
			return err
		}
	}
}
