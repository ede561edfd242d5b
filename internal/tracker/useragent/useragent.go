// Package useragent reads User-Agent strings with the patterns of the ua-parser project.
//
// Its results equal those of that project's library, which tries over a thousand regular expressions in turn. This
// package skips each one whose literal text the string lacks.
package useragent

import (
	"strings"
	"sync"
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
	Crawler                 bool
	DeviceType              string
	Browser, BrowserVersion string
	OS, OSVersion           string
}

// Details selects the agents for which more than [Agent.Crawler] is parsed.
type Details int

// The values of Details.
const (
	NoDetails      Details = iota
	VisitorDetails         // of all but crawlers
	AllDetails
)

// Cache parses user agents and remembers the results. The zero value is ready, and safe for concurrent use.
type Cache struct {
	mu     sync.Mutex
	agents map[cacheKey]Agent
}

type cacheKey struct {
	text    string
	details Details
}

// Parse returns what a user agent says, and whether that was known already.
func (c *Cache) Parse(text string, details Details) (agent Agent, known bool) {
	if text == "" {
		return Agent{}, true
	}
	key := cacheKey{text: text[:min(len(text), TextMax)], details: details}
	c.mu.Lock()
	agent, known = c.agents[key]
	c.mu.Unlock()
	if known {
		return agent, true
	}
	key.text = strings.Clone(key.text) // else the cache would keep the rest of it
	agent = parse(key.text, details)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.agents == nil || len(c.agents) >= cachedMax {
		c.agents = make(map[cacheKey]Agent)
	}
	c.agents[key] = agent
	return agent, false
}

func parse(text string, details Details) Agent {
	t, in := loadTables(), newInput(text)
	agent := Agent{Crawler: t.isSpider(in) || t.isHeadless(in)}
	if details == NoDetails || (details == VisitorDetails && agent.Crawler) {
		return agent
	}
	if family, version := t.browsers.find(in); family != unknownFamily {
		agent.Browser, agent.BrowserVersion = family, version
	}
	if family, version := t.systems.find(in); family != unknownFamily {
		agent.OS, agent.OSVersion = family, version
	}
	if !agent.Crawler {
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
