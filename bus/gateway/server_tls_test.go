package gateway_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/usher-audiences/usher/bus/gateway"
	"github.com/usher-audiences/usher/internal/testutil"
)

// certify writes a certificate with a serial number into two files.
func certify(t *testing.T, serial int64, certFile, keyFile string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(serial), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for name, block := range map[string]*pem.Block{certFile: {Type: "CERTIFICATE", Bytes: cert}, keyFile: {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(name, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// logSignal signals each log line.
type logSignal chan struct{}

func (h logSignal) Write(p []byte) (int, error) {
	select {
	case h <- struct{}{}:
	default:
	}
	return len(p), nil
}

// TestCertificate checks that a renewed certificate is used without a restart, and an invalid one is not.
func TestCertificate(t *testing.T) {
	t.Parallel()
	cert, key := filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	if _, err := gateway.Certificate(cert, key, slog.New(slog.DiscardHandler)); err == nil {
		t.Error("a certificate that is not there is taken")
	}
	certify(t, 1, cert, key)
	complaint := make(logSignal, 1)
	secure, err := gateway.Certificate(cert, key, slog.New(slog.NewTextHandler(complaint, nil)))
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := gateway.Serve(l, http.NotFoundHandler(), connected, secure)
	defer func() {
		if err := server.Stop(t.Context(), 0, func() error { return nil }); err != nil {
			t.Error(err)
		}
	}()
	serial := func() int64 {
		t.Helper()
		c, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true}) // verified below
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		return c.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
	}
	if got := serial(); got != 1 {
		t.Errorf("got certificate %d, want 1", got)
	}
	certify(t, 2, cert, filepath.Join(t.TempDir(), "another")) // the key does not fit yet
	testutil.Eventually(t, func() error {
		if got := serial(); got != 1 {
			t.Fatalf("got certificate %d, whose key is another", got)
		}
		if len(complaint) == 0 {
			return errors.New("got no complaint about the key")
		}
		return nil
	})
	certify(t, 3, cert, key)
	for end := time.Now().Add(time.Minute); serial() != 3; {
		if time.Now().After(end) {
			t.Fatal("the certificate that was renewed is not used")
		}
	}
}
