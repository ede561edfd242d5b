package auth

import (
	"net/http"
	"strings"
)

// Secret returns the Usher token in a request's Authorization header. Other
// credentials, such as those meant for a proxy, do not count.
func Secret(r *http.Request) (secret string, ok bool) {
	scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	secret = strings.TrimSpace(secret)
	if !strings.EqualFold(scheme, "Bearer") || !isSecret(secret) {
		return "", false
	}
	return secret, true
}

// Forwarded reports whether a request has a header that proxies add, even an empty
// one. Such a request is never local. The converse does not hold: a proxy may add
// no header at all.
func Forwarded(r *http.Request) bool {
	for name := range r.Header {
		if isForwardingHeader(strings.ReplaceAll(strings.ToLower(name), "_", "-")) {
			return true
		}
	}
	return false
}

func isForwardingHeader(name string) bool {
	switch name {
	case "via", "cdn-loop", "front-end-https", "x-scheme", "x-url-scheme", "x-host":
		return true
	}
	for _, part := range []string{
		"forwarded", "real-ip", "client-ip", "clientip", "connecting-ip", "remote-ip", "remote-addr",
		"x-original", "x-envoy-", "x-proxy",
	} {
		if strings.Contains(name, part) {
			return true
		}
	}
	return false
}
