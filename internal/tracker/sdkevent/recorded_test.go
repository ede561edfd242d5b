package sdkevent

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// recordedBody returns the decompressed body of a request that a real SDK sent.
func recordedBody(file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var request struct{ Body, BodyEncoding string }
	if err := json.Unmarshal(text, &request); err != nil {
		return nil, err
	}
	if request.BodyEncoding != "base64" {
		return []byte(request.Body), nil
	}
	z, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(request.Body)))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(z)
}

func TestRecordedEventsAreStoredAsByTheReference(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../../bus/gateway/testdata/requests/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("no recorded requests: %v", err)
	}
	for _, file := range files {
		body, err := recordedBody(file)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		if len(body) > 0 {
			compareVariously(t, body)
		}
	}
}

// The file has what package snowplow makes of a recorded request of Snowplow's browser tracker 4.10.1.
func TestSnowplowEventsAreStoredAsByTheReference(t *testing.T) {
	t.Parallel()
	calls, err := os.ReadFile("testdata/snowplow-calls.jsonl")
	if err != nil || len(calls) == 0 {
		t.Fatalf("no calls: %v", err)
	}
	for call := range bytes.Lines(calls) {
		compareVariously(t, call)
	}
}
