package keypair

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testcert"
)

// presented returns the certificates that the two sides of a new connection present, with one configuration.
func presented(t *testing.T, config *tls.Config) (byServer, byClient *x509.Certificate) {
	t.Helper()
	ours, theirs := net.Pipe()
	defer ours.Close()
	defer theirs.Close()
	server, client := tls.Server(ours, config), tls.Client(theirs, config)
	accepted := make(chan error, 1)
	go func() { accepted <- server.Handshake() }()
	testutil.Must(t, client.Handshake())
	testutil.Must(t, <-accepted)
	return client.ConnectionState().PeerCertificates[0], server.ConnectionState().PeerCertificates[0]
}

func TestNewConnectionsGetTheLastValidPair(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cert, key := testcert.New(t)
		var log strings.Builder
		files, err := Load(cert, key, slog.New(slog.NewTextHandler(&log, nil)))
		testutil.Must(t, err)
		first := files.Current()
		config := &tls.Config{
			Certificates: []tls.Certificate{*first}, ClientAuth: tls.RequireAnyClientCert,
			InsecureSkipVerify: true, SessionTicketsDisabled: true,
		}
		files.Present(config)
		expect := func(when string, want *x509.Certificate, failures, renewals int) {
			t.Helper()
			for range 2 { // the second check logs nothing
				<-time.After(checkEvery)
				if server, client := presented(t, config); !server.Equal(want) || !client.Equal(want) {
					t.Errorf("%s: got certificates until %v and %v, want %v", when, server.NotAfter, client.NotAfter, want.NotAfter)
				}
			}
			if got := log.String(); strings.Count(got, "ERROR") != failures || strings.Count(got, "INFO") != renewals {
				t.Errorf("%s: got the log\n%swant %d failures and %d renewals", when, got, failures, renewals)
			}
		}
		expect("at first", first.Leaf, 0, 0)

		newKey := filepath.Join(t.TempDir(), "key.pem")
		renewed := testcert.Write(t, cert, newKey, time.Now().Add(48*time.Hour))
		expect("with the old key", first.Leaf, 1, 0)

		testutil.Must(t, os.Remove(key))
		expect("without a key", first.Leaf, 2, 0)

		whole, err := os.ReadFile(cert)
		testutil.Must(t, err)
		testutil.Must(t, os.WriteFile(cert, slices.Concat(whole, whole[:100]), 0o600))
		testutil.Must(t, os.Rename(newKey, key))
		expect("with half of a chain", first.Leaf, 3, 0)

		testutil.Must(t, os.WriteFile(cert, whole, 0o600))
		expect("with both new files", renewed, 3, 1)
	})
}
