// Package outbound is the HTTP sender that all presets share. It resolves
// secrets, keeps each to its hosts and out of every result, and refuses private
// addresses. A preset supplies a [Format].
package outbound

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Policy holds the secrets and hosts that the operator allows destinations to use. The zero value allows no
// secret and no private address.
type Policy struct {
	// Env looks up secrets, HTTPS_PROXY and NO_PROXY. Nil means an empty
	// environment.
	Env func(name string) (string, bool)
	// Trusted is set for the operator's own file, which may use any secret with
	// any host.
	Trusted bool
	// AllowPrivate allows every loopback and private address.
	AllowPrivate bool

	secrets map[string][]string // the origins of each reference
	private []string            // host:port
}

// AllowSecret lets destinations use a secret with some hosts. The binding is
// NAME=HOST[,HOST...] for an environment variable, or file:PATH=HOST[,HOST...].
// A host is reached by HTTPS unless it starts with http://.
func (p *Policy) AllowSecret(binding string) error {
	// The errors do not quote the binding: a likely mistake is NAME=VALUE.
	cut := strings.LastIndexByte(binding, '=')
	if cut < 0 || !IsReference("${"+binding[:cut]+"}") || strings.HasPrefix(binding, storedPrefix) {
		return errors.New("expected NAME=HOST or file:PATH=HOST, such as CRM_SECRET=crm.example")
	}
	name := binding[:cut]
	for host := range strings.SplitSeq(binding[cut+1:], ",") {
		u, err := parseHost(host)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if p.secrets == nil {
			p.secrets = map[string][]string{}
		}
		p.secrets[name] = append(p.secrets[name], origin(u))
	}
	return nil
}

// AllowPrivateHost lets destinations reach one host and port at a private
// address. The port defaults to 443, or to 80 after http://.
func (p *Policy) AllowPrivateHost(host string) error {
	u, err := parseHost(host)
	if err == nil {
		p.private = append(p.private, hostPort(u))
	}
	return err
}

// CheckHost returns an error unless a secret can be bound to host.
func CheckHost(host string) error {
	_, err := parseHost(host)
	return err
}

func parseHost(host string) (*url.URL, error) {
	host = strings.TrimSpace(host)
	if !strings.Contains(host, "://") {
		host = "https://" + host
	}
	u, err := parseURL(host)
	if err != nil || u.User != nil || u.RequestURI() != "/" || u.Fragment != "" || strings.ContainsAny(u.Host, "*,") {
		return nil, errors.New("expected a host such as crm.example, crm.example:8443 or http://127.0.0.1:9000, without a path or wildcard")
	}
	return u, nil
}

var errURL = errors.New("must be a valid URL that starts with https:// or http://")

// parseURL does not quote the text in its error, because it may hold a secret.
func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, errURL
	}
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	if u.Hostname() == "" || !isHTTP {
		return nil, errURL
	}
	if _, err := strconv.ParseUint(cmp.Or(u.Port(), "0"), 10, 16); err != nil {
		return nil, errURL
	}
	return u, nil
}

func hostPort(u *url.URL) string {
	port := "443"
	if u.Scheme == "http" {
		port = "80"
	}
	// Only ASCII is folded: Unicode folding would equate different hosts.
	host := strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, u.Hostname())
	return net.JoinHostPort(host, cmp.Or(u.Port(), port))
}

func origin(u *url.URL) string { return u.Scheme + "://" + hostPort(u) }

func (p *Policy) env(name string) (string, bool) {
	if p.Env == nil {
		return "", false
	}
	return p.Env(name)
}

// permits checks that a secret may be sent to u. The error does not name u,
// which may be built from a secret.
func (p *Policy) permits(name string, origins []string, u *url.URL) error {
	if p.Trusted || slices.Contains(origins, origin(u)) {
		return nil
	}
	remedy := "see `usher serve --destination-secret`"
	if strings.HasPrefix(name, storedPrefix) {
		remedy = "correct the URL, or store the secret again with other hosts"
	}
	return fmt.Errorf("%w: ${%s} may be sent only to %s; %s", ErrSecret, name, strings.Join(origins, ", "), remedy)
}

func (p *Policy) allowsPrivate(u *url.URL) bool {
	return p.AllowPrivate || slices.Contains(p.private, hostPort(u))
}
