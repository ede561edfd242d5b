package bench

import (
	"errors"
	"testing"
)

// cannedClient responds to everything with itself.
type cannedClient string

func (c cannedClient) roundTrip(string, string) ([]byte, error) { return []byte(c), nil }
func (cannedClient) close()                                     {}

func TestLookupOfAUserWithoutHistoryInvalidatesTheRun(t *testing.T) {
	t.Parallel()
	site := &lookupSite{idle: []string{"ann"}}
	kind := &lookupKind{request: site.idleProfile}
	for response, want := range map[cannedClient]error{
		`{"key":"ann","position":"1798761600000-1-0"}`: nil,
		`{"key":"ann","position":"0-0-0"}`:             errInvalid,
	} {
		if err := kind.lookUp(response, 0); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", response, err, want)
		}
	}
}
