package gateway

import (
	"errors"
	"time"

	"golang.org/x/time/rate"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/internal/tracker/useragent"
)

const (
	// userAgentTimeMax bounds the time that a request spends looking for crawlers. It is enough for thousands of real
	// user agents, but a crafted one takes milliseconds. A retry finds the earlier ones in the cache, and gets further.
	userAgentTimeMax = 600 * time.Millisecond
	// userAgentsUntimed is how many new user agents do not count toward that. The first may compile the patterns,
	// and a pause of the process must not fail a small request.
	userAgentsUntimed = 10
	// parseTimeMax bounds what one user agent takes from the budget. A longer time was a pause of the process.
	parseTimeMax = 20 * time.Millisecond
)

var errUserAgents = errors.New("the request has too many new user agents for one attempt")

// newParseBudget returns the microseconds for which a gateway may parse new user agents: half of one core, and a
// second at once.
func newParseBudget() *rate.Limiter { return rate.NewLimiter(500_000, 1_000_000) }

// userAgents reads the user agents of one request.
type userAgents struct {
	cache  *useragent.Cache
	budget *rate.Limiter // the gateway's
	// checked counts the new user agents that isCrawler has read, and spent is its time.
	checked int
	spent   time.Duration
}

func (u *userAgents) isCrawler(text string) bool {
	start := time.Now()
	crawler, known := u.cache.IsCrawler(text)
	if !known {
		u.checked++
		if u.checked > userAgentsUntimed {
			u.spent += time.Since(start)
		}
	}
	return crawler
}

// describe adds the device, browser and operating system to an event's context. It keeps the values that the SDK
// reported. While the budget is spent, it adds nothing for a new user agent, so that no event waits or is refused.
func (u *userAgents) describe(e *sdkevent.Event, text string) {
	groups, known := u.cache.Known(text)
	if !known && u.budget.Tokens() > 0 {
		var took time.Duration
		groups, took = u.cache.Parse(text)
		u.budget.ReserveN(time.Now(), int(min(took, parseTimeMax).Microseconds()))
	}
	for _, group := range groups {
		e.SetDefaults(group)
	}
}
