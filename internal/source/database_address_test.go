package source

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestInvalidAddressHidesItsPassword(t *testing.T) {
	t.Parallel()
	for _, from := range []string{
		"postgres://shop:hunter2#x@127.0.0.1/shop",
		"postgres://shop:hunter2/x@127.0.0.1/shop",
		"postgres://shop:1/hunter2@127.0.0.1/shop",
		"postgres://127.0.0.1/shop?password=hunter2&sslmode=sometimes",
		"host=127.0.0.1 password=hunter2 port=none",
		"host=127.0.0.1 password='hunter2",
		"Host=127.0.0.1;Password=hunter2",
		"host=127.0.0.1;password=hunter2",
		"shop:hunter2@tcp(127.0.0.1)/shop",
		"mysql://shop:hunter2@127.0.0.1/shop?ssl-mode=sometimes",
	} {
		_, err := Table{From: from, Name: "c", Key: "id"}.Read(t.Context(), func(Row) error { return nil })
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error without the password", from, err)
		}
	}
	if (Table{From: "exports/user=1/part.csv"}).Database() {
		t.Error("a partitioned folder is taken for a database")
	}
}

func TestMySQLVerifiesTheHost(t *testing.T) {
	t.Parallel()
	for _, option := range []string{"tls=true", "ssl-mode=VERIFY_IDENTITY"} {
		config, err := mysqlConfig(Table{From: "mysql://shop@db.example.com/shop?" + option})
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
	other, err := x509.CreateCertificate(rand.Reader, template, template, &testKey().PublicKey, testKey())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		mode      string
		authority []byte
		valid     bool
	}{{"VERIFY_CA", server.Certificate().Raw, true}, {"VERIFY_CA", other, false}, {"VERIFY_IDENTITY", server.Certificate().Raw, false}, {"", server.Certificate().Raw, false}} {
		authority := file(t, "ca.pem", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.authority}))
		config, err := mysqlConfig(Table{From: "mysql://shop@db.test/shop?ssl-mode=" + c.mode + "&ssl-ca=" + authority})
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

func TestMoneyInAnyLocale(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text     string
		decimals int
		want     string
	}{{"1.249,50 €", 2, "1249.50"}, {"($0.05)", 2, "-0.05"}, {"￥1,249", 0, "1249"}} {
		if got := string(appendMoney(nil, []byte(c.text), c.decimals)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.text, got, c.want)
		}
	}
}
