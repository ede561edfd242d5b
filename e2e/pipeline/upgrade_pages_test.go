//go:build languages && compat

package pipeline

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/testutil"
)

// pages has an open page for each user of the steady load. When its stream ends, a page resumes at any node's gateway.
type pages struct {
	mu       sync.Mutex
	gateways []string
	received [users][]string // the names of the streams' events
}

func (u *upgrade) openPages() *pages {
	ctx := u.t.Context()
	site := &bus.WriteKey{Name: "site", Public: true}
	key, err := u.conn.WriteKeys().Create(ctx, site)
	testutil.Must(u.t, err)
	p := &pages{}
	p.route(u.installation)
	var reading sync.WaitGroup
	u.t.Cleanup(reading.Wait)
	for user := range users {
		token, err := usher.SignVisitor(site.Secret, usher.UserKey(fmt.Sprint("user", user)), time.Now().Add(time.Hour))
		testutil.Must(u.t, err)
		reading.Go(func() {
			var lastID string
			for range retry.Ticks(ctx, time.Second) {
				lastID = p.read(ctx, user, "/v1/me/stream?writeKey="+key+"&token="+token, lastID)
			}
		})
	}
	u.await("the pages are open", func() error { return p.compare(nil) })
	return p
}

// route takes note of the gateways' addresses, which change at a restart.
func (p *pages) route(in *installation) {
	var gateways []string
	for _, node := range in.nodes {
		gateways = append(gateways, node.AwaitReady(in.t).Gateway)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gateways = gateways
}

// read reads one connection to its end, and returns the id from which to resume.
func (p *pages) read(ctx context.Context, user int, path, lastID string) string {
	p.mu.Lock()
	gateway := p.gateways[rand.IntN(len(p.gateways))]
	p.mu.Unlock()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, gateway+path, http.NoBody)
	if err != nil {
		return lastID
	}
	request.Header.Set("Last-Event-ID", lastID)
	request.Header.Set("User-Agent", "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return lastID
	}
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		field, value, _ := strings.Cut(lines.Text(), ": ")
		switch field {
		case "id":
			lastID = value
		case "event":
			p.mu.Lock()
			p.received[user] = append(p.received[user], value)
			p.mu.Unlock()
		}
	}
	return lastID
}

// compare returns an error unless each page has got its memberships once, and then one transition for each event.
func (p *pages) compare(events []event) error {
	written := make(map[string]int)
	for _, e := range events {
		written[e.user]++
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for user, got := range p.received {
		want := []string{"memberships"}
		for n := range written[fmt.Sprint("user", user)] {
			want = append(want, []string{"entered", "exited"}[n%2])
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("the page of user%d: got %v, want %v", user, got, want)
		}
	}
	return nil
}
