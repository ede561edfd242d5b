package gateway

import (
	"errors"
	"time"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/internal/tracker/useragent"
)

const (
	// userAgentTimeMax bounds the time that a request spends on new user agents. It is enough for thousands of real
	// ones, but a crafted one takes milliseconds. A retry finds the earlier ones in the cache, and gets further.
	userAgentTimeMax = 600 * time.Millisecond
	// userAgentsUntimed is how many new user agents do not count toward that. The first may compile the patterns,
	// and a pause of the process must not fail a small request.
	userAgentsUntimed = 10
)

var errUserAgents = errors.New("the request has too many new user agents for one attempt")

// userAgents parses the user agents of one request.
type userAgents struct {
	cache  *useragent.Cache
	parsed int
	spent  time.Duration
}

// parse reads as much of a user agent as a key's options need.
func (u *userAgents) parse(text string, key *Key) useragent.Agent {
	details := useragent.AllDetails
	switch {
	case !key.ParseUserAgent:
		details = useragent.NoDetails
	case key.DropCrawlers:
		details = useragent.VisitorDetails
	}
	start := time.Now()
	agent, known := u.cache.Parse(text, details)
	if !known {
		u.parsed++
		if u.parsed > userAgentsUntimed {
			u.spent += time.Since(start)
		}
	}
	return agent
}

// describeAgent adds the device, browser and operating system to an event's context. It keeps the values that the
// SDK reported.
func describeAgent(e *sdkevent.Event, a *useragent.Agent) {
	e.SetContextDefault("device", "type", a.DeviceType)
	for _, part := range [...]struct{ group, name, version string }{
		{"browser", a.Browser, a.BrowserVersion},
		{"os", a.OS, a.OSVersion},
	} {
		if e.Context(part.group, "name") == "" {
			e.SetContextDefault(part.group, "name", part.name)
			e.SetContextDefault(part.group, "version", part.version)
		}
	}
}
