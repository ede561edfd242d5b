// Package web serves the console and the demo's pages, which are built from the sources beside it.
//
// The built files are committed, so that building Usher needs only Go. `make web` rebuilds them with Node.
// The pages load nothing from other origins, and the content security policy enforces that.
package web

import (
	"embed"
	"io/fs"
	"net/http"
	"path"
	"strings"

	"github.com/klauspost/compress/gzhttp"
)

//go:embed all:dist
var built embed.FS

// policy lets a page load from and connect to its own origin only.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Pages serves the built files for GET and HEAD, with gzip if the client accepts it. The path "/" shows page,
// such as "shop.html".
func Pages(page string) http.Handler {
	files, err := fs.Sub(built, "dist")
	if err != nil {
		panic("web: the built files have no folder: " + err.Error())
	}
	server := http.FileServerFS(files)
	return Compressed(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Add("Content-Security-Policy", policy) // Add keeps a stricter policy that the caller has set
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		switch {
		case r.URL.Path == "/":
			h.Set("Cache-Control", "no-cache")
			http.ServeFileFS(w, r, files, page)
			return
		case strings.HasPrefix(path.Clean(r.URL.Path), "/assets/"): // their names contain a hash of their content
			h.Set("Cache-Control", "public, max-age=31536000, immutable")
		}
		server.ServeHTTP(w, r)
	})
}

// Compressed compresses responses for clients that accept gzip. A stream is still delivered at each flush. Do
// not use it for a response that has a secret beside untrusted text, because its length would reveal the
// secret.
func Compressed(answer http.HandlerFunc) http.HandlerFunc {
	wrap, err := gzhttp.NewWrapper(gzhttp.EnableZstd(false), gzhttp.ExceptContentTypes([]string{"font/woff2"}))
	if err != nil {
		panic("web: no answer can be compressed: " + err.Error())
	}
	return wrap(answer)
}
