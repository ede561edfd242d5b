// Package web holds the pages that Usher shows in a browser, as they were built
// from the sources beside it.
//
// The built files are committed, so that whoever builds Usher needs Go and
// nothing else; `make web` makes them anew, with Node. Nothing is loaded from
// anywhere else at run time, and the content security policy says so.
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

// policy lets a page load and ask what its own node has, and nothing else.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Pages answers GET and HEAD for the built files, compressed for who takes gzip;
// page is what "/" shows, such as "shop.html".
func Pages(page string) http.Handler {
	files, err := fs.Sub(built, "dist")
	if err != nil {
		panic("web: the built files have no folder: " + err.Error())
	}
	server := http.FileServerFS(files)
	return Compressed(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Add("Content-Security-Policy", policy) // beside a stricter one of who shows the page
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		switch {
		case r.URL.Path == "/":
			h.Set("Cache-Control", "no-cache")
			http.ServeFileFS(w, r, files, page)
			return
		case strings.HasPrefix(path.Clean(r.URL.Path), "/assets/"): // named by what they hold
			h.Set("Cache-Control", "public, max-age=31536000, immutable")
		}
		server.ServeHTTP(w, r)
	})
}

// Compressed compresses what is answered for who takes gzip, also a stream, which comes as
// it is flushed. An answer with a secret beside what others wrote must not go through it:
// its length would tell of the secret.
func Compressed(answer http.HandlerFunc) http.HandlerFunc {
	wrap, err := gzhttp.NewWrapper(gzhttp.EnableZstd(false), gzhttp.ExceptContentTypes([]string{"font/woff2"}))
	if err != nil {
		panic("web: no answer can be compressed: " + err.Error())
	}
	return wrap(answer)
}
