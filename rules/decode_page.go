package rules

import "strings"

// viewName returns the name of a page or screen call, which some SDKs put only
// among the properties.
func (x *extractor) viewName() string {
	if x.pageName != "" {
		return x.pageName
	}
	return textAt(x.sc.s, memberAt(x.sc.s, x.propertiesAt, "name"))
}

// pagePath returns the name of a page call that has none: the path in its
// properties or in context.page, or "" if neither has one. The message has been
// scanned without error.
func (x *extractor) pagePath() string {
	body := x.sc.s
	if path := pathAt(body, x.propertiesAt); path != "" {
		return path
	}
	return pathAt(body, memberAt(body, x.contextAt, "page"))
}

// pathAt returns the path of the page that the object at an offset describes:
// its "path" if that starts with a slash, or else the path of its "url".
func pathAt(body string, object int) string {
	if path := textAt(body, memberAt(body, object, "path")); strings.HasPrefix(path, "/") {
		return path
	}
	url := textAt(body, memberAt(body, object, "url"))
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

// memberAt returns the offset of the value of the last member of that name in
// the object at an offset. Offset 0 stands for a missing value.
func memberAt(body string, object int, name string) (at int) {
	sc := scanner{s: body, i: object}
	if object == 0 || sc.peek() != '{' {
		return 0
	}
	for ok := sc.open('}'); ok; ok = sc.more('}') {
		if member, _ := sc.name(); member == name {
			at = sc.i
		}
		sc.skip()
	}
	return at
}

// textAt returns the string at an offset, or "" if the value is no string.
func textAt(body string, at int) string {
	sc := scanner{s: body, i: at}
	if at == 0 || sc.peek() != '"' {
		return ""
	}
	text, _ := sc.text()
	return text
}
