// Package web forwards to the package that serves the built pages.
//
// Deprecated: the pages are part of the usher program, not a library.
package web

import (
	"net/http"

	"github.com/usher-audiences/usher/internal/server/web"
)

// Pages serves the built files. The path "/" shows page, such as "shop.html".
func Pages(page string) http.Handler { return web.Pages(page) }

// Compressed compresses responses for clients that accept gzip. Do not use it for a response that
// has a secret beside untrusted text, because its length would reveal the secret.
func Compressed(answer http.HandlerFunc) http.HandlerFunc { return web.Compressed(answer) }
