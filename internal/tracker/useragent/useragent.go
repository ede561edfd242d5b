// Package useragent reads User-Agent strings with the patterns of the ua-parser project.
//
// Its results equal those of that project's library, which tries over a thousand regular expressions in turn. This
// package skips each one whose literal text the string lacks. A second list finds further crawlers.
package useragent

import (
	"strings"
	"sync"
	"time"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
)

const (
	// TextMax is how many bytes of a user agent are parsed.
	TextMax = 512
	// cachedMax bounds the remembered results. It exceeds the events of a request, so that a retry finds them.
	cachedMax = 20_000
	// unknownFamily is the library's name for what it does not recognize.
	unknownFamily = "Other"
)

// Agent is what a User-Agent string says. Unknown parts are empty.
type Agent struct {
	DeviceType              string
	Browser, BrowserVersion string
	OS, OSVersion           string
}

// defaults returns the groups that the agent gives an event's context.
func (a Agent) defaults() []sdkevent.Defaults {
	product := func(group, name, version string) sdkevent.Defaults {
		return sdkevent.NewDefaults(group, sdkevent.Field{Name: "name", Value: name}, sdkevent.Field{Name: "version", Value: version})
	}
	return []sdkevent.Defaults{
		sdkevent.NewDefaults("device", sdkevent.Field{Name: "type", Value: a.DeviceType}),
		product("browser", a.Browser, a.BrowserVersion),
		product("os", a.OS, a.OSVersion),
	}
}

// Cache parses user agents and remembers the results. The zero value is ready, and safe for concurrent use.
type Cache struct {
	agents   memo[[]sdkevent.Defaults]
	crawlers memo[bool]
}

// Known returns the result of [Cache.Parse], if that has read the user agent lately.
func (c *Cache) Known(text string) (groups []sdkevent.Defaults, known bool) {
	return c.agents.get(text)
}

// Parse returns a user agent's device, browser and operating system, as defaults for an event's context. It also
// returns how long that took, apart from compiling the patterns.
func (c *Cache) Parse(text string) ([]sdkevent.Defaults, time.Duration) {
	loadTables()
	start := time.Now()
	groups := c.agents.compute(text, func(text string) []sdkevent.Defaults { return parse(text).defaults() })
	return groups, time.Since(start)
}

// IsCrawler reports whether a user agent is a crawler's or a headless browser's, and whether that was known already.
func (c *Cache) IsCrawler(text string) (crawler, known bool) {
	crawler, known = c.crawlers.get(text)
	if known {
		return crawler, true
	}
	return c.crawlers.compute(text, isCrawler), false
}

// memo holds a result for each recent user agent. An empty one has the zero value.
type memo[T any] struct {
	mu      sync.Mutex
	results map[string]T
}

func (m *memo[T]) get(text string) (result T, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	result, known = m.results[clip(text)]
	return result, known || text == ""
}

func (m *memo[T]) compute(text string, read func(string) T) T {
	text = strings.Clone(clip(text)) // else the cache would keep the rest of it
	result := read(text)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.results == nil || len(m.results) >= cachedMax {
		m.results = make(map[string]T)
	}
	m.results[text] = result
	return result
}

func clip(text string) string { return text[:min(len(text), TextMax)] }

func parse(text string) (agent Agent) {
	t, in := loadTables(), newInput(text)
	if family, version := t.browsers.find(in); family != unknownFamily {
		agent.Browser, agent.BrowserVersion = family, version
	}
	if family, version := t.systems.find(in); family != unknownFamily {
		agent.OS, agent.OSVersion = family, version
	}
	if !t.isRobot(in) {
		agent.DeviceType = deviceType(text, agent.OS)
	}
	return agent
}

// deviceType derives the form factor, which the library does not report. Phone
// browsers carry the token "Mobi"; Android tablets leave it out.
func deviceType(text, os string) string {
	switch {
	case strings.Contains(text, "iPad"), strings.Contains(text, "Tablet;"):
		return "tablet"
	case strings.Contains(text, "Mobi"), strings.Contains(text, "iPhone"):
		return "mobile"
	case !strings.HasPrefix(text, "Mozilla/"), strings.Contains(text, "TV"):
		return ""
	}
	switch os {
	case "Android":
		return "tablet"
	case "Windows", "Mac OS X", "Chrome OS", "Linux", "Ubuntu", "Fedora", "Debian", "FreeBSD", "OpenBSD":
		return "desktop"
	default:
		return ""
	}
}
