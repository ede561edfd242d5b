package ushertest_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testnode"
	"github.com/usher-audiences/usher/internal/testutil/testserver"
)

// connectAndPublish stores an event through a new client.
func connectAndPublish(t *testing.T, url string, options ...usher.Option) error {
	t.Helper()
	c, err := usher.Connect(url, options...)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Publish(t.Context(), usher.Event{UserID: "ann", Event: "Viewed"})
}

func TestWithTokenAuthenticates(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, node.Config{Server: embedded.Config{Token: "right"}})
	for token, want := range map[string]error{"right": nil, "wrong": nats.ErrAuthorization, "": nats.ErrAuthorization} {
		if err := connectAndPublish(t, n.URL(), usher.WithToken(token)); !errors.Is(err, want) {
			t.Errorf("token %q: got %v, want %v", token, err, want)
		}
	}
}

func TestWithTLSVerifiesTheServer(t *testing.T) {
	t.Parallel()
	file, roots := loopbackCertificate(t)
	n := testnode.Start(t, node.Config{Server: embedded.Config{TLSCert: file, TLSKey: file}})
	if err := connectAndPublish(t, n.URL(), usher.WithTLS(&tls.Config{RootCAs: roots})); err != nil {
		t.Errorf("with the server's authority: got %v, want no error", err)
	}
	err := connectAndPublish(t, n.URL(), usher.WithTLS(&tls.Config{RootCAs: x509.NewCertPool()}))
	if !errors.As(err, new(x509.UnknownAuthorityError)) {
		t.Errorf("without it: got %v, want an unknown authority", err)
	}
}

func TestWithTLSRefusesPlainText(t *testing.T) {
	t.Parallel()
	server := testserver.Start(t, embedded.Config{})
	if err := connectAndPublish(t, server.ClientURL(), usher.WithTLS(&tls.Config{})); !errors.Is(err, nats.ErrSecureConnWanted) {
		t.Errorf("got %v, want %v", err, nats.ErrSecureConnWanted)
	}
}

// loopbackCertificate returns a PEM file with httptest's certificate and its key, and a pool that trusts it.
func loopbackCertificate(t *testing.T) (file string, roots *x509.CertPool) {
	t.Helper()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	testutil.Must(t, err)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	file = filepath.Join(t.TempDir(), "server.pem")
	testutil.Must(t, os.WriteFile(file, text, 0o600))
	roots = x509.NewCertPool()
	roots.AddCert(server.Certificate())
	return file, roots
}
