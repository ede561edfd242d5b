package webhook

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"time"

	"github.com/usher-audiences/usher"
)

// ErrPrivate is returned when a receiver is not on the public Internet.
var ErrPrivate = errors.New("the destination has a private address")

// inner are addresses that do not begin in the public Internet, besides those that
// package netip knows.
func inner() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix("0.0.0.0/8"),
		netip.MustParsePrefix("100.64.0.0/10"), // of providers
		netip.MustParsePrefix("192.0.0.0/24"),
		netip.MustParsePrefix("198.18.0.0/15"), // of benchmarks
		netip.MustParsePrefix("240.0.0.0/4"),
		netip.MustParsePrefix("64:ff9b::/96"), // an IPv4 address follows
		netip.MustParsePrefix("64:ff9b:1::/48"),
		netip.MustParsePrefix("2002::/16"),
	}
}

func isPublic(address netip.Addr) bool {
	address = address.Unmap()
	if !address.IsGlobalUnicast() || address.IsPrivate() {
		return false
	}
	for _, prefix := range inner() {
		if prefix.Contains(address) {
			return false
		}
	}
	return true
}

// transport connects to public addresses only, unless private ones are allowed.
// They are judged when the connection is made, so that no name can change its
// mind, and no proxy stands between.
func transport(private bool) *http.Transport {
	dialer := &net.Dialer{Timeout: answerMax}
	if !private {
		dialer.Control = func(_, address string, _ syscall.RawConn) error {
			to, err := netip.ParseAddrPort(address)
			if err != nil || !isPublic(to.Addr()) {
				return fmt.Errorf("%w: %w: %s", usher.ErrPark, ErrPrivate, address)
			}
			return nil
		}
	}
	return &http.Transport{
		DialContext: dialer.DialContext, ForceAttemptHTTP2: true, TLSHandshakeTimeout: answerMax,
		MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute,
	}
}
