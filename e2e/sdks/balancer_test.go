//go:build sdks

package sdks

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
)

// gateways are the two behind every balancer.
type gateways struct {
	// replace requests a restart of both. The channel sent on it is closed when that is done.
	replace chan chan struct{}

	mu sync.Mutex
	at [2]*url.URL // nil while one is being restarted
}

// set sets a gateway's address; "" means that it is down.
func (g *gateways) set(i int, address string) {
	u, err := url.Parse(address)
	if err != nil || address == "" {
		u = nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.at[i] = u
}

// pick alternates between the gateways, and skips one that is down.
func (g *gateways) pick(n int64) *url.URL {
	g.mu.Lock()
	defer g.mu.Unlock()
	if u := g.at[n%2]; u != nil {
		return u
	}
	return g.at[1-n%2]
}

// balancer is a load balancer between an SDK and the gateways. Every other one of the first requests with
// events fails, in each way in turn.
type balancer struct {
	*gateways
	turn     atomic.Int64
	requests atomic.Int64 // with events
	failed   [faults]atomic.Int64
}

// The ways in which a request goes wrong.
const (
	unavailable = iota // 503
	tooMany            // 429, to come again after a second
	cut                // the connection breaks before anything is stored
	unheard            // it breaks after all is stored, so that the SDK sends it again
	faults

	rounds = 2 // how often each happens
	// last is the request after which no more fail. It waits until both gateways have been restarted.
	last = rounds * faults * 2
)

// ServeHTTP implements [http.Handler].
func (b *balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	to := &httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		p.SetURL(b.pick(b.turn.Add(1)))
		p.SetXForwarded() // the gateway tells browsers to send to where they asked
	}}
	if r.Method != http.MethodPost { // a CORS preflight
		// Like every balancer it asks the next one if a gateway has just gone.
		to.ErrorHandler = func(w http.ResponseWriter, r *http.Request, _ error) { b.ServeHTTP(w, r) }
		to.ServeHTTP(w, r)
		return
	}
	n := b.requests.Add(1)
	if n == last {
		replaced := make(chan struct{})
		b.replace <- replaced
		<-replaced
	}
	if n%2 == 0 || n > last {
		to.ServeHTTP(w, r)
		return
	}
	fault := n / 2 % faults
	b.failed[fault].Add(1)
	// Without these a browser does not see the status.
	w.Header().Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	w.Header().Set("Access-Control-Allow-Credentials", "true")
	switch fault {
	case unavailable:
		http.Error(w, `{"code": "unavailable", "message": "come again"}`, http.StatusServiceUnavailable)
	case tooMany:
		w.Header().Set("Retry-After", "1")
		http.Error(w, `{"code": "rate_limited", "message": "come again"}`, http.StatusTooManyRequests)
	case cut:
		panic(http.ErrAbortHandler)
	case unheard:
		to.ServeHTTP(discard{}, r)
		panic(http.ErrAbortHandler)
	}
}

// discard drops a response that is to be lost.
type discard struct{}

// Header implements [http.ResponseWriter].
func (discard) Header() http.Header { return http.Header{} }

// Write implements [http.ResponseWriter].
func (discard) Write(p []byte) (int, error) { return len(p), nil }

// WriteHeader implements [http.ResponseWriter].
func (discard) WriteHeader(int) {}
