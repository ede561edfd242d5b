package rules

import "strings"

// viewName returns the name of a page or screen call, which some SDKs put only
// among the properties.
func (x *extractor) viewName() string {
	if x.pageName != "" {
		return x.pageName
	}
	return textAt(memberAt(x.properties, "name"))
}

// pagePath returns the name of a page call that has none: the path in its
// properties or in context.page, or "" if neither has one. The message has been
// scanned without error.
func (x *extractor) pagePath() string {
	if path := pathAt(x.properties); path != "" {
		return path
	}
	return pathAt(memberAt(x.context, "page"))
}

// pathAt returns the path of the page that an object describes:
// its "path" if that starts with a slash, or else the path of its "url".
func pathAt(object string) string {
	if path := textAt(memberAt(object, "path")); strings.HasPrefix(path, "/") {
		return path
	}
	url := textAt(memberAt(object, "url"))
	if end := strings.IndexAny(url, "?#"); end >= 0 {
		url = url[:end]
	}
	if strings.HasPrefix(url, "/") {
		return url
	}
	if _, rest, absolute := strings.Cut(url, "://"); absolute {
		_, path, _ := strings.Cut(rest, "/")
		return "/" + path
	}
	return ""
}
