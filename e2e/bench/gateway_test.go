package bench_test

import (
	"bytes"
	"io"
	"net/http"
	"testing"
)

// senders is how many requests are in flight at a time.
const senders = 16

// fetch sends a request and expects status 200.
func fetch(b *testing.B, client *http.Client, method, url string, body []byte) {
	r, err := http.NewRequestWithContext(b.Context(), method, url, bytes.NewReader(body))
	if err != nil {
		b.Error(err)
		return
	}
	answer, err := client.Do(r)
	if err != nil {
		b.Error(err)
		return
	}
	defer func() { _ = answer.Body.Close() }()
	if said, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode != http.StatusOK {
		b.Errorf("%s: got %d %s: %v", url, answer.StatusCode, said, err)
	}
}
