package source

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/youmark/pkcs8"
)

// TestSnowflakeValues has the forms of the SQL API that fakesnow does not produce.
func TestSnowflakeValues(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"timestamp_tz", "1616173619.250000000 960", `"2021-03-19T17:06:59.25Z"`},
		{"timestamp_tz", "1616173619000000001 960", `"2021-03-19T17:06:59.000000001Z"`},
		{"timestamp_ntz", "-0.500000000", `"1969-12-31T23:59:59.5Z"`},
		{"timestamp_ltz", "253402300799.999999999", `"9999-12-31T23:59:59.999999999Z"`},
		{"timestamp_ntz", "2021-03-19", ""},
		{"time", "82919", `"23:01:59"`},
		{"boolean", "1", "true"},
		{"real", "-inf", "null"},
		{"fixed", "100", "100"},
		{"decfloat", "1.50e+40", "1.50e+40"},
		{"array", "[\n  undefined,\n  -Infinity,\n  \"\\\" undefined\"\n]", `[null,null,"\" undefined"]`},
		{"variant", "<a>NaN</a>", `"<a>NaN</a>"`},
	} {
		got, err := snowflakeFormat(c[0]).append(nil, appendText(nil, []byte(c[1])))
		if (err != nil) != (c[2] == "") || err == nil && string(got) != c[2] {
			t.Errorf("%s %s: got %s, %v; want %s", c[0], c[1], got, err, c[2])
		}
	}
}

func snowflakeAt(t *testing.T, user, options string, handler http.HandlerFunc) Table {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return Table{From: "snowflake://" + user + "@xy123.eu-central-1/shop?endpoint=" + server.URL + options, Name: "c", Key: "id"}
}

func TestSnowflakeKeyPairAndRetries(t *testing.T) {
	t.Parallel()
	public, _ := x509.MarshalPKIXPublicKey(&testKey().PublicKey)
	fingerprint := sha256.Sum256(public)
	encrypted, err := pkcs8.MarshalPrivateKey(testKey(), []byte("hunter2"), nil)
	if err != nil {
		t.Fatal(err)
	}
	encryptedFile := file(t, "key.p8", pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: encrypted}))
	var calls atomic.Int32
	handler := func(w http.ResponseWriter, r *http.Request) {
		claims, err := verifiedClaims(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		if err != nil || claims["sub"] != "XY123.USHER" || claims["iss"] != "XY123.USHER.SHA256:"+base64.StdEncoding.EncodeToString(fingerprint[:]) ||
			r.Header.Get("X-Snowflake-Authorization-Token-Type") != "KEYPAIR_JWT" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		switch calls.Add(1) % 6 {
		case 1:
			w.Header().Set("Retry-After", "0")
			w.WriteHeader(http.StatusTooManyRequests)
		case 2, 3:
			w.WriteHeader(http.StatusAccepted)
			fmt.Fprint(w, `{"statementHandle":"h"}`)
		case 4:
			fmt.Fprint(w, `{"data":[["1","a","b"]],"resultSetMetaData":{"numRows":3,"partitionInfo":[{"rowCount":1},{"rowCount":2}],
				"rowType":[{"name":"ID","type":"fixed"},{"name":"PLAN","type":"text"},{"name":"Mixed","type":"text"}]}}`)
		case 5: // the connection breaks after a whole row
			w.Header().Set("Content-Length", "100")
			fmt.Fprint(w, `{"data":[["2",null,null],`)
		default:
			w.Header().Set("Content-Encoding", "gzip")
			_, _ = io.WriteString(w, gzipText(`{"data":[["2",null,null],["3","null",""]]}`))
		}
	}
	fromEnv := snowflakeAt(t, "usher", "", handler)
	fromEnv.Env = envOf(map[string]string{"SNOWFLAKE_PRIVATE_KEY_FILE": encryptedFile, "SNOWFLAKE_PRIVATE_KEY_PASSPHRASE": "hunter2"})
	for _, table := range []Table{snowflakeAt(t, "usher", "&private_key_file="+file(t, "key.pem", testKeyPEM()), handler), fromEnv} {
		rows, _ := all(t, table)
		wantRows(t, rows, []string{`1 {"plan":"a","Mixed":"b"}`, `2 {"plan":null,"Mixed":null}`, `3 {"plan":"null","Mixed":""}`})
	}
	err = readFailure(t, snowflakeAt(t, "usher", "&private_key_passphrase=hunter3&private_key_file="+encryptedFile, handler))
	if err == nil || strings.Contains(err.Error(), "hunter") {
		t.Errorf("a wrong passphrase: %v", err)
	}
}

func TestSnowflakeCancelsItsStatement(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var canceled atomic.Bool
	table := snowflakeAt(t, "usher:token", "", func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			cancel()
		} else if r.URL.Path == "/api/v2/statements/h/cancel" {
			canceled.Store(true)
		}
		w.WriteHeader(http.StatusAccepted)
		fmt.Fprint(w, `{"statementHandle":"h"}`)
	})
	if _, err := table.Read(ctx, func(Row) error { return nil }); !errors.Is(err, context.Canceled) || !canceled.Load() {
		t.Errorf("got %v, statement canceled: %v", err, canceled.Load())
	}
}

// TestWarehouseRefusals only opens tables, which connects to nothing.
func TestWarehouseRefusals(t *testing.T) {
	for _, name := range []string{"SNOWFLAKE_TOKEN", "SNOWFLAKE_PRIVATE_KEY_FILE", "GOOGLE_OAUTH_ACCESS_TOKEN", "GOOGLE_APPLICATION_CREDENTIALS"} {
		t.Setenv(name, "ambient")
	}
	const local = "?endpoint=http://127.0.0.1:1"
	for _, c := range [][2]string{
		{"snowflake://usher@account/shop" + local, ""},
		{"snowflake://usher:1?hunter2@account/shop" + local, ""},
		{"snowflake://usher:hunter2@account/a/b/c" + local, ""},
		{"snowflake://usher:x@account/shop" + local + "&private_key_passphrase=a&hunter2", ""},
		{"snowflake://usher:hunter2@account/shop?endpoint=127.0.0.1", ""},
		{"snowflake://usher:hunter2@account/shop" + local, "SELECT 1); DELETE FROM c; SELECT (1"},
		{"snowflake://usher:hunter2@account/shop" + local, "SELECT 1) ->> DELETE FROM c ->> SELECT * FROM (SELECT 1"},
		{"bigquery://shop/crm" + local, ""},
		{"bigquery://a:hunter2@shop/crm" + local + "&credentials_file=key", ""},
		{"bigquery://shop/crm" + local + "&credentials_file=key&maximum_bytes_billed=1GB", ""},
	} {
		if _, err := Open(Table{From: c[0], Query: c[1] + " ", ReadOnly: true}); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error without the secret", c, err)
		}
	}
}
