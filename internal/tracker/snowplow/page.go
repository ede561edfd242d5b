package snowplow

import (
	"net/url"
	"strings"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
)

// Browsers send URLs that Go's parser refuses, such as /sale-50%-off. So a page's URL is cut, and not validated.

// address returns the page's URL before its query, and that query.
func (e *event) address() (base, query string) {
	address, _, _ := strings.Cut(e.text("url"), "#")
	base, query, _ = strings.Cut(address, "?")
	return base, query
}

func (e *event) page() object {
	base, query := e.address()
	page := object{"url": e.text("url"), "path": pathOf(base), "title": e.text("page"), "referrer": e.text("refr")}
	if query != "" {
		page["search"] = "?" + query
	}
	return present(page)
}

// pathOf returns the path of a URL without query and fragment. A valid one is escaped, as a browser would have done.
func pathOf(base string) string {
	if u, err := url.Parse(base); err == nil && (u.Path != "" || u.Host == "") {
		return u.EscapedPath()
	}
	if strings.HasPrefix(base, "/") && !strings.HasPrefix(base, "//") {
		return base
	}
	_, hostAndPath, hasHost := strings.Cut(base, "//")
	if !hasHost {
		return ""
	}
	_, path, _ := strings.Cut(hostAndPath, "/")
	return "/" + path
}

func (e *event) campaign() object {
	_, query := e.address()
	campaign := object{}
	for member, value := range sdkevent.CampaignOf(query) {
		campaign[member] = value
	}
	return campaign
}
