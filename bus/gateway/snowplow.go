package gateway

import (
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/internal/tracker/snowplow"
)

// Snowplow's trackers retry after every status but 400, 401, 403, 410 and 422, without a limit, and send nothing
// newer meanwhile. So a request that can never succeed must not get 404 or 413.

func (g *Gateway) addSnowplow() {
	receive := g.events(protocol{parse: parseSnowplow, tooLarge: http.StatusUnprocessableEntity, backlogs: true})
	g.routes.HandleFunc("POST "+snowplow.Path, func(w http.ResponseWriter, r *http.Request) {
		// A tracker has no setting for a key, so the key ends the collector's URL. Headers still take precedence.
		if query := r.URL.Query(); !query.Has("writeKey") {
			prefix, _ := r.Context().Value(prefixKey{}).(string)
			query.Set("writeKey", path.Base(prefix))
			r.URL.RawQuery = query.Encode() // the URL is a copy: see withoutPrefix
		}
		receive(w, r)
	})
}

func parseSnowplow(r *http.Request, body []byte) (*upload, error) {
	translation, err := snowplow.Translate(body, r.URL.Query().Get("pings") == "true")
	if err != nil {
		return nil, err
	}
	u := &upload{translation: translation, hideAddress: r.Header.Get("SP-Anonymous") != ""}
	u.Events = make([]sdkevent.Event, len(translation.Calls))
	for i, call := range translation.Calls {
		one, err := sdkevent.ParseBatch(call.JSON)
		if err != nil {
			return nil, err
		}
		u.Events[i] = one.Events[0]
	}
	return u, nil
}

// isStrayTracker reports whether a URL without a route is that of a tracker with another method or path.
func isStrayTracker(u *url.URL) bool {
	if strings.HasPrefix(u.Path, "/v1/") {
		return false
	}
	hasKey := strings.Contains(u.Path, "/public_") || strings.Contains(u.Path, "/server_")
	return hasKey || path.Base(u.Path) == "i" || strings.HasPrefix(u.Path, path.Dir(snowplow.Path))
}
