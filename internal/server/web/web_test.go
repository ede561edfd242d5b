package web_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzhttp"

	"github.com/usher-audiences/usher/internal/server/web"
)

// TestPages follows the page's references: all exist, and none has another origin.
func TestPages(t *testing.T) {
	for _, name := range []string{"shop.html", "console.html"} {
		t.Run(name, func(t *testing.T) { follow(t, web.Pages(name)) })
	}
}

func follow(t *testing.T, pages http.Handler) {
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodGet, path, nil)
		if strings.HasPrefix(path, "/assets/") {
			r.Header.Set("Accept-Encoding", "gzip, deflate, br, zstd")
		}
		pages.ServeHTTP(w, r)
		return w
	}
	page := get("/")
	if page.Code != http.StatusOK || !strings.Contains(page.Header().Get("Content-Security-Policy"), "default-src 'none'") {
		t.Fatalf("got %d, %v", page.Code, page.Header())
	}
	assets := regexp.MustCompile(`(?:src|href)="([^"]+)"`).FindAllStringSubmatch(page.Body.String(), -1)
	if len(assets) < 4 {
		t.Fatalf("the page asks for %v", assets)
	}
	for _, a := range assets {
		local, ok := strings.CutPrefix(a[1], "./")
		if strings.HasPrefix(a[1], "/v1/") { // the gateway's
			continue
		}
		got := get("/" + local)
		if !ok || got.Code != http.StatusOK || !strings.Contains(got.Header().Get("Cache-Control"), "immutable") {
			t.Errorf("%s: got %d, %v", a[1], got.Code, got.Header())
		}
		if text := strings.HasSuffix(local, ".js") || strings.HasSuffix(local, ".css"); text && unpacked(t, got) == 0 {
			t.Errorf("%s is empty", a[1])
		}
	}
	if got := get("/etc/passwd"); got.Code != http.StatusNotFound {
		t.Errorf("got %d for a file that is not there", got.Code)
	}
}

// unpacked returns the decompressed size of a response, in bytes. A small file may be uncompressed.
func unpacked(t *testing.T, got *httptest.ResponseRecorder) int64 {
	t.Helper()
	if size := got.Body.Len(); size < gzhttp.DefaultMinSize && got.Header().Get("Content-Encoding") == "" {
		return int64(size)
	}
	if encoding := got.Header().Get("Content-Encoding"); encoding != "gzip" {
		t.Fatalf("got the encoding %q, want gzip: %v", encoding, got.Header())
	}
	r, err := gzip.NewReader(got.Body)
	if err != nil {
		t.Fatal(err)
	}
	n, err := io.Copy(io.Discard, r)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
