package embedded_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testcert"
)

func TestRenewedCertificateNeedsNoRestart(t *testing.T) {
	t.Parallel()
	cert, key := testcert.New(t)
	s, err := embedded.Start(embedded.Config{Data: t.TempDir(), Listen: "127.0.0.1:0", TLSCert: cert, TLSKey: key})
	testutil.Must(t, err)
	defer shutdown(t, s)
	testcert.Write(t, cert, key, time.Now().Add(48*time.Hour))
	testutil.Eventually(t, func() error {
		nc, err := nats.Connect(s.ClientURL(), nats.RootCAs(cert)) // it trusts only the renewed one
		if err == nil {
			nc.Close()
		}
		return err
	})
}
