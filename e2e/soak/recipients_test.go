//go:build soak

package soak

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
)

// letter is a trigger's message as its recipient sees it.
type letter struct{ To, About string }

// recipients receives the destinations' requests. A letter must be due when it arrives, and arrive once.
type recipients struct {
	t *testing.T

	mu       sync.Mutex
	due      map[letter]bool
	received int
	mirrored map[string]bool
}

func (r *recipients) ServeHTTP(_ http.ResponseWriter, request *http.Request) {
	var body struct {
		letter
		Key, Type string
	}
	if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
		r.t.Errorf("%s: %v", request.URL, err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case request.URL.Path == "/mail":
		if !r.due[body.letter] {
			r.t.Errorf("%s got a message about %s, want none", body.To, body.About)
		}
		delete(r.due, body.letter)
		r.received++
	case body.Type == "entered":
		r.mirrored[body.Key] = true
	default:
		delete(r.mirrored, body.Key)
	}
}

func (r *recipients) expect(l letter) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.due[l] = true
}

// check returns nil if every due letter has arrived, and the mirror has exactly these sorted members.
func (r *recipients) check(members []string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.due) > 0 {
		return fmt.Errorf("got %d messages, want also %v", r.received, slices.Collect(maps.Keys(r.due)))
	}
	if got := slices.Sorted(maps.Keys(r.mirrored)); !slices.Equal(got, members) {
		return fmt.Errorf("mirror: got %v, want %v", got, members)
	}
	return nil
}
