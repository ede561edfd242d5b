package postgres

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/url"
	"os"
	"os/exec"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/internal/testutil/testcert"
)

// It needs a new process, in which the test's certificate replaces the system's roots.
func TestVerifyCAWithoutARootVerifiesTheHost(t *testing.T) {
	t.Parallel()
	const ownRoots = "x509usefallbackroots=1"
	if os.Getenv("GODEBUG") != ownRoots {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GODEBUG="+ownRoots)
		if output, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
		return
	}
	certFile, keyFile := testcert.New(t) // for localhost
	certificate, err := tls.LoadX509KeyPair(certFile, keyFile)
	testutil.Must(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(certificate.Leaf)
	x509.SetFallbackRoots(roots)

	for address, trusted := range map[string]bool{
		"localhost/shop?sslmode=verify-ca":                                           true,
		"db.example/shop?sslmode=verify-ca":                                          false,
		"db.example/shop?ssl-mode=VERIFY_CA":                                         false,
		"db.example/shop?sslmode=verify-ca&sslrootcert=" + url.QueryEscape(certFile): true,
	} {
		password, err := signIn(t, "postgres://reader:secret@"+address, certificate)
		_, wrongHost := errors.AsType[x509.HostnameError](err)
		if (password == "secret") != trusted || wrongHost == trusted {
			t.Errorf("%s: the server got the password %q, and the sync %v; want it trusted: %t", address, password, err, trusted)
		}
	}
}

// signIn starts a read from a local server, whatever host the address names. It returns the password that arrived.
func signIn(t *testing.T, address string, certificate tls.Certificate) (string, error) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	password := make(chan string, 1)
	go func() { password <- askForPassword(listener, certificate) }()
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, listener.Addr().String())
	}
	_, err = readPostgres(t.Context(), source.Table{From: address, Confined: true, Dial: dial}, nil)
	listener.Close()
	return <-password, err
}

// askForPassword serves one connection up to its password, which is empty if the client has left before.
func askForPassword(listener net.Listener, certificate tls.Certificate) string {
	plain, err := listener.Accept()
	if err != nil {
		return ""
	}
	defer plain.Close()
	if _, err := pgproto3.NewBackend(plain, plain).ReceiveStartupMessage(); err != nil {
		return ""
	}
	plain.Write([]byte("S"))
	conn := tls.Server(plain, &tls.Config{Certificates: []tls.Certificate{certificate}})
	backend := pgproto3.NewBackend(conn, conn)
	if _, err := backend.ReceiveStartupMessage(); err != nil {
		return ""
	}
	backend.Send(new(pgproto3.AuthenticationCleartextPassword))
	_ = backend.Flush() // a failure also fails Receive
	message, _ := backend.Receive()
	if m, ok := message.(*pgproto3.PasswordMessage); ok {
		return m.Password
	}
	return ""
}
