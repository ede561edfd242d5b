package gateway

import (
	"strings"
	"sync"

	"github.com/ua-parser/uap-go/uaparser"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
)

const (
	// userAgentMax is how many bytes of a user agent are parsed.
	userAgentMax = 512
	// userAgentsCached is how many parsed user agents are remembered.
	userAgentsCached = 10_000
	// unknownFamily is the library's name for what it does not recognize.
	unknownFamily = "Other"
)

// userAgents parses user agents with the patterns of the ua-parser project. It
// compiles them on first use, because most gateways never need them.
type userAgents struct {
	once   sync.Once
	parser *uaparser.Parser
}

// userAgent is what a User-Agent string says. Unknown parts are empty.
type userAgent struct {
	deviceType              string
	browser, browserVersion string
	os, osVersion           string
	crawler                 bool
}

func (u *userAgents) parse(text string) (agent userAgent) {
	if text == "" {
		return agent
	}
	u.once.Do(func() {
		u.parser, _ = uaparser.New(uaparser.WithCacheSize(userAgentsCached)) // cannot fail with the built-in patterns
	})
	if len(text) > userAgentMax {
		text = strings.Clone(text[:userAgentMax]) // the cache keeps it
	}
	browser, os, device := u.parser.ParseUserAgent(text), u.parser.ParseOs(text), u.parser.ParseDevice(text)
	if browser.Family != unknownFamily {
		agent.browser, agent.browserVersion = browser.Family, browser.ToVersionString()
	}
	if os.Family != unknownFamily {
		agent.os, agent.osVersion = os.Family, os.ToVersionString()
	}
	if agent.crawler = device.Family == "Spider" || browser.Family == "HeadlessChrome"; !agent.crawler {
		agent.deviceType = deviceType(text, os.Family)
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

// describe adds the device, browser and operating system to an event's context. It keeps the values that the
// SDK reported.
func (a *userAgent) describe(e *sdkevent.Event) {
	e.SetContextDefault("device", "type", a.deviceType)
	for _, part := range [...]struct{ group, name, version string }{
		{"browser", a.browser, a.browserVersion},
		{"os", a.os, a.osVersion},
	} {
		if e.Context(part.group, "name") == "" {
			e.SetContextDefault(part.group, "name", part.name)
			e.SetContextDefault(part.group, "version", part.version)
		}
	}
}
