package embedded_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/internal/testutil"
)

func TestServerWithoutRolesReportsItsStatistics(t *testing.T) {
	t.Parallel()
	s, err := embedded.Start(embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0", Partitions: 1})
	testutil.Must(t, err)
	defer func() { testutil.Must(t, s.Shutdown()) }()
	nc, err := nats.Connect(s.ClientURL())
	testutil.Must(t, err)
	defer nc.Close()
	response, err := nc.Request(natsconf.EmbeddedStatistics, nil, testutil.Timeout)
	testutil.Must(t, err)
	if got := string(response.Data); !strings.Contains(got, `"statsz"`) {
		t.Errorf("got %s, want the server's statistics", got)
	}
}
