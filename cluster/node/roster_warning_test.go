package node

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
)

func TestIgnoredKey(t *testing.T) {
	t.Parallel()
	for body, warns := range map[string]bool{
		`{"audience": "a", "key": "u"}`:  false,
		`{"audience": "a", "after": ""}`: false,
		`{}`:                             false,
		`{"audience": "a", "key": ""}`:   true,
		`{"audience": "a", "key": null}`: true,
		`{"key": "u"}`:                   true,
	} {
		if got := ignoredKey([]byte(body)); (got != nil) != warns {
			t.Errorf("%s: got %v", body, got)
		}
	}
}

func TestMembersProblemsAreReportedOnce(t *testing.T) {
	t.Parallel()
	first := startForTest(t, nil)
	second := startForTest(t, func(c *Config) { c.NATS = &bus.Config{URL: first.URL()} })
	nc := connect(t, first)
	for len(second.Status().Partitions) == 0 { // until there are two owners
		if _, err := Counts(t.Context(), nc); err != nil {
			t.Fatal(err)
		}
	}
	response, err := Ask[struct{ Warnings []api.Warning }](t.Context(), nc, subject.RequestMembers, json.RawMessage(`{"key": "u"}`), waitMax)
	if err != nil || len(response.Warnings) != 1 || response.Warnings[0].Code != api.CodeIgnoredField {
		t.Errorf("a key without an audience: got %+v, %v", response, err)
	}
	_, err = Ask[MembersPage](t.Context(), nc, subject.RequestMembers, membersRequest{Audience: "missing"}, waitMax)
	if ErrorCode(err) != errorAudienceNotFound || strings.Count(err.Error(), "missing") != 1 {
		t.Errorf("an unknown audience: got %v", err)
	}
}
