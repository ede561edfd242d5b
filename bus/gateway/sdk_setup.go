package gateway

import (
	_ "embed" // for the plugin
	"io"
	"net/http"
)

func (g *Gateway) addSettings() {
	g.routes.HandleFunc("GET /v1/projects/{key}/settings", func(w http.ResponseWriter, r *http.Request) {
		if _, ok := g.admit(w, r, r.PathValue("key")); ok {
			w.Header().Set("Cache-Control", "no-store")
			writeJSON(w, http.StatusOK, g.segmentSettings(r))
		}
	})
	g.Handle("GET /sourceConfig", func(w http.ResponseWriter, _ *http.Request, _ Key) {
		w.Header().Set("Cache-Control", "no-store")
		writeJSON(w, http.StatusOK, rudderConfig())
	})
}

type jsonObject map[string]any

// segmentSettings returns the settings that Segment's browser SDK fetches before it sends anything. They give
// it the URL and the key, make it send events one at a time in call order, and turn off the metrics that it
// would send to its vendor.
func (g *Gateway) segmentSettings(r *http.Request) any {
	scheme, host := g.publicAddress(r)
	return jsonObject{
		"integrations": jsonObject{"Segment.io": jsonObject{
			"apiKey":   r.PathValue("key"),
			"apiHost":  host + "/v1",
			"protocol": scheme,
			"deliveryStrategy": jsonObject{
				"strategy": "batching",
				"config":   jsonObject{"size": 1, "timeout": 10},
			},
		}},
		"metrics": jsonObject{"sampleRate": 0},
	}
}

// rudderConfig returns the configuration that RudderStack's SDKs fetch before they send anything. The Android
// SDK sends nothing if config lacks statsCollection.
func rudderConfig() any {
	off := jsonObject{"enabled": false}
	return jsonObject{"source": jsonObject{
		"id": "usher", "enabled": true, "destinations": []any{},
		"config": jsonObject{"statsCollection": jsonObject{"errors": off, "metrics": off}},
	}}
}

//go:embed plugin.js
var plugin string

// servePlugin serves the browser plugin that copies events to this gateway. It
// needs no write key: the script is the same for everybody, and a page that
// registers it must not break when its key is revoked.
func servePlugin(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/javascript; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "public, max-age=3600")
	_, _ = io.WriteString(w, plugin) // the client has gone
}
