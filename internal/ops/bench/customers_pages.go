package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/ops/workload"
	"github.com/usher-audiences/usher/rules/membership"
)

// For [RowPages], every customer enters seven audiences in four waves, so that their membership records lie in four
// files of TRANSITIONS. The load is the first wave.

const (
	pageAudiences = `
- {audience: wave-1, when: {trait: plan, exists: true}}
- {audience: wave-2, when: {trait: wave, gte: 2}}
- {audience: wave-3, when: {trait: wave, gte: 3}}
- {audience: wave-4, when: {trait: wave, gte: 4}}
- {audience: hidden-2, public: false, when: {trait: wave, gte: 2}}
- {audience: hidden-3, public: false, when: {trait: wave, gte: 3}}
- {audience: hidden-4, public: false, when: {trait: wave, gte: 4}}`
	waves = 4
	// pageRate pages open each second.
	pageRate = 50
)

func (in *installation) measuresPages() bool { return slices.Contains(in.Rows, RowPages) }

// pageOperations returns two rows of the same length, whose difference is the cost of the pages. Those come first,
// so that any work which the restart has left counts against them.
func (in *installation) pageOperations() []operation {
	p := &pages{in: in}
	prepare := func(measure func() error) error {
		return inOrder(p.createKey, p.sendWaves, in.coolDown, in.warmUp, measure)
	}
	length := time.Duration(in.Seconds * float64(time.Second))
	return []operation{
		{name: "pages-50", title: "Customers' pages, 50/s", option: RowPages, around: prepare, run: func(row *Row) error {
			return timed(row, func() error { return in.withVisitors(row, func() error { return p.openAll(row) }) })
		}},
		{name: "pages-0", title: "Customers' pages, none", option: RowPages, run: in.idle(length)},
	}
}

// pages opens the streams of returning customers, as their browsers do.
type pages struct {
	in               *installation
	writeKey, secret string
}

func (p *pages) createKey() error {
	access := bus.Config{URL: p.in.urls[0]}
	if p.in.password != "" {
		access.User, access.Password = "operator", p.in.password
	}
	conn, err := bus.Connect(p.in.ctx, access)
	if err != nil {
		return err
	}
	defer conn.Close()
	key, err := siteKey(p.in.ctx, conn)
	if err != nil {
		return err
	}
	p.writeKey, err = conn.WriteKeys().Create(p.in.ctx, key)
	p.secret = key.Secret
	return err
}

func (p *pages) sendWaves() error {
	in := p.in
	for wave := 2; wave <= waves; wave++ {
		update := func(i int) (usher.UserKey, []byte) {
			key := workload.CustomerID(i)
			return usher.UserKey(key), fmt.Appendf(nil, `{"userId":%q,"traits":{"wave":%d}}`, key, wave)
		}
		if err := in.publishTraits(in.Customers, update); err != nil {
			return err
		}
		hidden := membership.AudienceKey(fmt.Sprintf("hidden-%d", wave))
		in.members[hidden] = in.Customers
		if err := in.await(in.hasMembers); err != nil {
			return err
		}
		delete(in.members, hidden) // a later row erases a customer
	}
	return nil
}

// openAll opens each page for another customer. It waits for none, so a slow node does not lower the rate.
func (p *pages) openAll(row *Row) error {
	in := p.in
	took := make([]time.Duration, max(int(in.Seconds*pageRate), 1))
	var browsers sync.WaitGroup
	began := time.Now()
	for i := range took {
		due := began.Add(time.Duration(i) * time.Second / pageRate)
		if retry.Sleep(in.ctx, time.Until(due)) != nil {
			break
		}
		browsers.Go(func() {
			key := nthCustomer(in.Customers-1-i, in.Customers)
			if err := p.open(in.nodes[i%len(in.nodes)].gateway, key); err != nil {
				in.cancel(fmt.Errorf("the page of %s: %w", key, err))
			}
			took[i] = time.Since(due)
		})
	}
	browsers.Wait()
	row.Pages = percentiles(took)
	return in.ctx.Err()
}

// open returns when a customer's page has its memberships.
func (p *pages) open(gateway, key string) error {
	token, err := usher.SignVisitor(p.secret, usher.UserKey(key), time.Now().Add(time.Hour))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(p.in.ctx, stallMax)
	defer cancel()
	query := url.Values{"writeKey": {p.writeKey}, "token": {token}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+gateway+"/v1/me/stream?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }() // it was only read
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
			return checkMemberships(data)
		}
	}
	return fmt.Errorf("%w: no memberships arrived: %s", errInvalid, response.Status)
}

func checkMemberships(data string) error {
	var memberships []outcome
	err := json.Unmarshal([]byte(data), &memberships)
	memberships = slices.DeleteFunc(memberships, func(m outcome) bool { return !strings.HasPrefix(m.Audience, "wave-") })
	if err != nil || len(memberships) != waves || strings.Contains(data, "hidden-") {
		return fmt.Errorf("%w: unexpected memberships: %s", errInvalid, data)
	}
	return nil
}
