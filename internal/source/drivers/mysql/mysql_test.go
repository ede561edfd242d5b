package mysql

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"testing"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

func TestURLCannotLiftRestrictions(t *testing.T) {
	t.Parallel()
	const from = "mysql://u@db/shop?allowAllFiles=true&multiStatements=true"
	c, err := mysqlConfig(source.Table{From: from, Confined: true, ReadOnly: true})
	if err != nil || c.AllowAllFiles || c.MultiStatements {
		t.Errorf("got %+v, %v; want no files and one statement", c, err)
	}
}

func TestMySQLVerifiesTheHost(t *testing.T) {
	t.Parallel()
	for _, option := range []string{"tls=true", "ssl-mode=VERIFY_IDENTITY"} {
		config, err := mysqlConfig(source.Table{From: "mysql://shop@db.example.com/shop?" + option})
		if err != nil || config.TLS.ServerName != "db.example.com" || config.TLS.InsecureSkipVerify {
			t.Errorf("%s: got %+v, %v; want verification against the URL's host", option, config, err)
		}
	}
}

func TestMySQLVerifiesOnlyTheChain(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil) // its certificate does not name db.test
	defer server.Close()
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true}
	other, err := x509.CreateCertificate(rand.Reader, template, template, &sourcetest.Key().PublicKey, sourcetest.Key())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		mode      string
		authority []byte
		valid     bool
	}{{"VERIFY_CA", server.Certificate().Raw, true}, {"VERIFY_CA", other, false}, {"VERIFY_IDENTITY", server.Certificate().Raw, false}, {"", server.Certificate().Raw, false}} {
		authority := sourcetest.File(t, "ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.authority}))
		config, err := mysqlConfig(source.Table{From: "mysql://shop@db.test/shop?ssl-mode=" + c.mode + "&ssl-ca=" + authority})
		if err != nil {
			t.Fatal(err)
		}
		conn, err := tls.Dial("tcp", server.Listener.Addr().String(), config.TLS)
		if err == nil {
			_ = conn.Close()
		}
		if (err == nil) != c.valid {
			t.Errorf("ssl-mode=%s: got %v, want success: %v", c.mode, err, c.valid)
		}
	}
}
