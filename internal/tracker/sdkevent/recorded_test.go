package sdkevent_test

import (
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/internal/tracker/snowplow"
)

// recordedBody returns the decompressed body of a request that a real SDK sent.
func recordedBody(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(file)
	testutil.Must(t, err)
	var request struct{ Body, BodyEncoding string }
	testutil.Must(t, json.Unmarshal(text, &request))
	if request.BodyEncoding != "base64" {
		return []byte(request.Body)
	}
	z, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(request.Body)))
	testutil.Must(t, err)
	body, err := io.ReadAll(z)
	testutil.Must(t, err)
	return body
}

func TestRecordedEventsAreStoredAsByTheReference(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../../bus/gateway/testdata/requests/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("no recorded requests: %v", err)
	}
	for _, file := range files {
		if body := recordedBody(t, file); len(body) > 0 {
			sdkevent.CompareWithReference(t, body)
		}
	}
}

func TestSnowplowEventsAreStoredAsByTheReference(t *testing.T) {
	t.Parallel()
	batch, err := snowplow.Translate(recordedBody(t, "testdata/snowplow-browser-tracker-page-view.json"), false)
	if err != nil || len(batch.Calls) == 0 {
		t.Fatalf("got no calls: %v", err)
	}
	for _, call := range batch.Calls {
		sdkevent.CompareWithReference(t, call.JSON)
	}
}
