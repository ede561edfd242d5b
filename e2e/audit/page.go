package audit

import (
	"regexp"
	"strings"
)

// urlPath captures the path of a relative URL, or that of an absolute one
// without its first slash.
var urlPath = regexp.MustCompile(`^(?:/([^?#]*)|[^?#]*?://[^/?#]*/?([^?#]*))`)

// pagePath returns the first path that one of the objects has, in its path or in
// its url. It is the name of a page call without one.
func pagePath(objects ...any) string {
	for _, object := range objects {
		page, _ := object.(map[string]any)
		if path, _ := page["path"].(string); strings.HasPrefix(path, "/") {
			return path
		}
		url, _ := page["url"].(string)
		if m := urlPath.FindStringSubmatch(url); m != nil {
			return "/" + m[1] + m[2]
		}
	}
	return ""
}
