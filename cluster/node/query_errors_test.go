package node

import (
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/cluster/past"
)

// TestErrorCodes sends each kind of error through two responses, as when one
// node forwards a request to another.
func TestErrorCodes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		err          error
		status, code string
		sentinel     error
	}{
		{fmt.Errorf("%w: x", actors.ErrAudience), "404", "audience_not_found", actors.ErrAudience},
		{fmt.Errorf("%w: %q", past.ErrThen, "no such audience"), "400", "invalid_what_if", past.ErrThen},
		{fmt.Errorf("%w: %q", errRequest, "no such audience"), "400", "invalid_request", nil},
		{actors.ErrUnavailable, "503", "unavailable", nil},
		{unavailableError("failover"), "503", "unavailable", nil},
		{errors.New("disk full"), "500", "internal", nil},
	} {
		err := tt.err
		for hop := range 2 {
			m := nats.NewMsg("")
			setError(m.Header, err)
			if status, code := m.Header.Get(micro.ErrorCodeHeader), m.Header.Get("Usher-Error-Code"); status != tt.status || code != tt.code {
				t.Errorf("%v, hop %d: got %s %s, want %s %s", tt.err, hop, status, code, tt.status, tt.code)
			}
			m.Header.Set(micro.ErrorHeader, "reworded: "+m.Header.Get(micro.ErrorHeader)[1:])
			err = responseError(m)
			for _, sentinel := range sentinelErrors() {
				if got, want := errors.Is(err, sentinel), errors.Is(tt.sentinel, sentinel); got != want {
					t.Errorf("%v, hop %d: Is(%v) = %t, want %t", tt.err, hop, sentinel, got, want)
				}
			}
		}
	}
}

// TestErrorsOfOtherVersions pins the two texts that older clients match, and
// reads the responses of older and newer nodes.
func TestErrorsOfOtherVersions(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		status, text, sent, want string
	}{
		{"404", `no such audience: "x"`, "", "audience_not_found"},
		{"400", "what is to happen cannot be used: x", "", "invalid_what_if"},
		{"400", "x", "", "invalid_request"},
		{"503", "x", "", "unavailable"},
		{"400", "x", "newer_code", "newer_code"},
	} {
		m := &nats.Msg{Header: nats.Header{micro.ErrorCodeHeader: {tt.status}, micro.ErrorHeader: {tt.text}, errorCodeHeader: {tt.sent}}}
		err := responseError(m)
		if status, code := classify(err); code != tt.want || status != tt.status || err.Error() != tt.text {
			t.Errorf("%+v: got %s %s %q", tt, status, code, err)
		}
	}
}
