package mysql

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/sourcetest"
	"github.com/usher-audiences/usher/internal/testutil"
)

func writePacket(conn net.Conn, sequence byte, payload string) {
	_, _ = conn.Write(append([]byte{byte(len(payload)), 0, 0, sequence}, payload...))
}

func readPacket(conn net.Conn) (sequence byte, payload []byte, err error) {
	var header [4]byte
	if _, err := io.ReadFull(conn, header[:]); err != nil {
		return 0, nil, err
	}
	payload = make([]byte, int(header[0])|int(header[1])<<8)
	_, err = io.ReadFull(conn, payload)
	return header[3], payload, err
}

// serveLogin greets a client, gives one response to its login and every command, and returns the transport.
// It offers no TLS if secure has no MaxVersion.
func serveLogin(conn net.Conn, secure *tls.Config, response string) string {
	defer conn.Close()
	const tlsRequestSize = 32
	capabilities := "\x01\x82"
	if secure.MaxVersion != 0 {
		capabilities = "\x01\x8a"
	}
	writePacket(conn, 0, "\x0a5.7.0\x00\x01\x00\x00\x0012345678\x00"+capabilities+"\x21\x02\x00\x08\x00\x15"+
		strings.Repeat("\x00", 10)+"123456789012\x00mysql_native_password\x00")
	transport := "plain"
	sequence, payload, err := readPacket(conn)
	if len(payload) == tlsRequestSize {
		conn, transport = tls.Server(conn, secure), "tls"
		sequence, _, err = readPacket(conn)
	}
	if err != nil {
		return "failed"
	}
	for err == nil {
		writePacket(conn, sequence+1, response)
		sequence, payload, err = readPacket(conn)
		if string(payload) == "\x01" { // the client quits
			_, _ = io.Copy(io.Discard, conn)
		}
	}
	return transport
}

func TestTLSIsPreferred(t *testing.T) {
	t.Parallel()
	const accept, deny = "\x00\x00\x00\x02\x00\x00\x00", "\xff\x15\x04#28000Access denied"
	template, key := new(x509.Certificate), sourcetest.Key()
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	testutil.Must(t, err)
	for _, c := range []struct {
		options        string
		version        uint16
		response, want string
	}{
		{"", tls.VersionTLS12, accept, "tls connected"},
		{"", 0, accept, "plain connected"},
		{"", tls.VersionTLS10, accept, "failed plain warned connected"},
		{"", tls.VersionTLS12, deny, "tls"},
		{"ssl-mode=DISABLED", tls.VersionTLS12, accept, "plain connected"},
		{"tls=false", tls.VersionTLS12, accept, "plain connected"},
		{"ssl-mode=REQUIRED", tls.VersionTLS10, accept, "failed"},
	} {
		secure := &tls.Config{MinVersion: c.version, MaxVersion: c.version}
		secure.Certificates = []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}}
		var serving sync.WaitGroup
		var transports, outcome []string
		table := source.Table{From: "mysql://shop@127.0.0.1/?" + c.options}
		table.Warn = func(string) { outcome = append(outcome, "warned") }
		table.Dial = func(context.Context, string, string) (net.Conn, error) {
			serving.Wait()
			client, server := net.Pipe()
			serving.Go(func() { transports = append(transports, serveLogin(server, secure, c.response)) })
			return client, nil
		}
		config, err := mysqlConfig(table)
		testutil.Must(t, err)
		db, err := connect(t.Context(), table, config)
		if err == nil {
			outcome = append(outcome, "connected")
			db.Close()
		}
		serving.Wait()
		if got := strings.Join(append(transports, outcome...), " "); got != c.want {
			t.Errorf("%q with version %x: got %q (%v), want %q", c.options, c.version, got, err, c.want)
		}
	}
}
