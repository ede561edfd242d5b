package s3

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/testutil"
)

// The injected Dial records the host, and connects to nothing.
func TestAmazonIsReachedUnderItsUsualName(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]string{
		"region=eu-west-1": "exports.s3.eu-west-1.amazonaws.com:443",
		"endpoint=https://s3.eu-west-1.amazonaws.com":                            "exports.s3.eu-west-1.amazonaws.com:443",
		"endpoint=https://s3.dualstack.eu-west-1.amazonaws.com&region=eu-west-1": "exports.s3.dualstack.eu-west-1.amazonaws.com:443",
		"endpoint=http://127.0.0.1:9000&region=eu-west-1":                        "127.0.0.1:9000",
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		dial := func(_ context.Context, _, address string) (net.Conn, error) {
			cancel(errors.New(address))
			return nil, context.Canceled
		}
		b, err := open(source.Table{From: "s3://key:secret@exports/customers.csv?" + options, Dial: dial})
		testutil.Must(t, err)
		_, err = b.Locate(ctx)
		cancel(err)
		if got := context.Cause(ctx).Error(); got != want {
			t.Errorf("%s: got %s, want %s", options, got, want)
		}
	}
}
