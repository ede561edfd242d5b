package snowflake

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/go-json-experiment/json"
	"github.com/youmark/pkcs8"

	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/source/sourcetest"
	"github.com/usher-audiences/usher/internal/testutil"
)

// TestSnowflakeValues has the forms that fakesnow does not produce.
func TestSnowflakeValues(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"BOOLEAN", "1", "true"},
		{"REAL", "-inf", "null"},
		{"FIXED", "100", "100"},
		{"FIXED", "1,5", ""},
		{"DECFLOAT", "4.2e1", "42"},
		{"DECFLOAT", "-1.25e-3", "-0.00125"},
		{"DECFLOAT", "1.5e400", "1.5e400"},
		{"ARRAY", "[\n  undefined,\n  -Infinity,\n  \"\\\" undefined\"\n]", `[null,null,"\" undefined"]`},
		{"VARIANT", "<a>NaN</a>", `"<a>NaN</a>"`},
	} {
		got, err := appendSnowflake(nil, c[0], c[1])
		if (err != nil) != (c[2] == "") || err == nil && string(got) != c[2] {
			t.Errorf("%s %s: got %s, %v; want %s", c[0], c[1], got, err, c[2])
		}
	}
}

// requireNoProbes stops a test before a login that would contact cloud metadata addresses.
func requireNoProbes(t *testing.T) {
	t.Helper()
	if err := prepareSnowflake(); err != nil {
		t.Fatal(err)
	}
	if os.Getenv("SNOWFLAKE_DISABLE_PLATFORM_DETECTION") != "true" {
		t.Fatal("the driver's platform detection is on")
	}
}

// snowflakeLogin is what the driver sends to log in. fakesnow accepts any.
type snowflakeLogin struct {
	Authenticator string `json:"AUTHENTICATOR"`
	Password      string `json:"PASSWORD"`
	Token         string `json:"TOKEN"`
	Environment   struct {
		Platform []string `json:"PLATFORM"`
		Minicore string   `json:"CORE_LOAD_ERROR"`
	} `json:"CLIENT_ENVIRONMENT"`
}

// snowflakeAt returns a table on a server that accepts every login, asks for telemetry and
// passes the requests for queries to handler.
func snowflakeAt(t *testing.T, user, options string, handler http.HandlerFunc) (source.Table, <-chan snowflakeLogin) {
	t.Helper()
	requireNoProbes(t)
	logins := make(chan snowflakeLogin, 16)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/session/v1/login-request":
			var body struct {
				Data snowflakeLogin `json:"data"`
			}
			if err := json.UnmarshalRead(r.Body, &body); err != nil {
				t.Error(err)
			}
			logins <- body.Data
			fmt.Fprint(w, `{"success":true,"data":{"token":"session","parameters":[{"name":"CLIENT_TELEMETRY_ENABLED","value":true}]}}`)
		case r.URL.Path == "/session":
			fmt.Fprint(w, `{"success":true}`)
		case strings.HasPrefix(r.URL.Path, "/queries/"):
			handler(w, r)
		default:
			t.Errorf("unexpected request for %s", r.URL.Path)
		}
	}))
	t.Cleanup(server.Close)
	return source.Table{From: "snowflake://" + user + "@xy123.eu-central-1/shop?endpoint=" + server.URL + options, Name: "c", Key: "id"}, logins
}

// twoChunks serves a result whose second row is a separate download.
func twoChunks(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		fmt.Fprint(w, `["2",null,null]`)
		return
	}
	fmt.Fprintf(w, `{"success":true,"data":{"queryResultFormat":"json","total":2,"rowset":[["1","a","1.5"]],"chunks":[{"url":"http://%s/queries/chunk","rowCount":1}],
		"rowtype":[{"name":"ID","type":"fixed"},{"name":"PLAN","type":"text"},{"name":"Seen","type":"timestamp_ntz"}]}}`, r.Host)
}

func TestSnowflakeCredentials(t *testing.T) {
	t.Parallel()
	encrypted, err := pkcs8.MarshalPrivateKey(sourcetest.Key(), []byte("hunter2"), nil)
	if err != nil {
		t.Fatal(err)
	}
	encryptedFile := sourcetest.File(t, "key.p8", pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: encrypted}))
	for _, c := range []struct {
		user, options string
		env           map[string]string
		want          string
	}{
		{"usher:p%40ss", "", map[string]string{"SNOWFLAKE_TOKEN": "t"}, "/p@ss/"},
		{"usher", "", map[string]string{"SNOWFLAKE_PASSWORD": "p"}, "/p/"},
		{"usher", "", map[string]string{"SNOWFLAKE_TOKEN": "t", "SNOWFLAKE_PASSWORD": "p"}, "PROGRAMMATIC_ACCESS_TOKEN//t"},
		{"usher:t", "&authenticator=oauth", nil, "OAUTH//t"},
		{"usher", "&private_key_file=" + sourcetest.File(t, "key.pem", sourcetest.KeyPEM()), nil, "SNOWFLAKE_JWT//XY123.USHER"},
		{"usher", "", map[string]string{"SNOWFLAKE_PRIVATE_KEY_FILE": encryptedFile, "SNOWFLAKE_PRIVATE_KEY_PASSPHRASE": "hunter2"}, "SNOWFLAKE_JWT//XY123.USHER"},
	} {
		table, logins := snowflakeAt(t, c.user, c.options, twoChunks)
		table.Env = sourcetest.Env(c.env)
		rows, _ := all(t, table)
		sourcetest.WantRows(t, rows, []string{`1 {"plan":"a","Seen":"1970-01-01T00:00:01.5Z"}`, `2 {"plan":null,"Seen":null}`})
		login := <-logins
		if claims, err := sourcetest.VerifiedClaims(login.Token); err == nil {
			login.Token = fmt.Sprint(claims["sub"])
		}
		if got := login.Authenticator + "/" + login.Password + "/" + login.Token; got != c.want {
			t.Errorf("%s%s: got %s, want %s", c.user, c.options, got, c.want)
		}
		table.Confined = true
		if _, err := source.Open(table); (err != nil) != (c.user+c.options == "usher") {
			t.Errorf("%s%s, confined: %v", c.user, c.options, err)
		}
	}
	table, _ := snowflakeAt(t, "usher", "&private_key_passphrase=hunter3&private_key_file="+encryptedFile, twoChunks)
	if err := readFailure(t, table); err == nil || strings.Contains(err.Error(), "hunter") {
		t.Errorf("a wrong passphrase: %v", err)
	}
}

func TestSnowflakeErrorsHaveNoSecrets(t *testing.T) {
	t.Parallel()
	table, logins := snowflakeAt(t, "usher:hunter2", "", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"success":false,"code":"001003","message":"hunter2 at http://127.0.0.1/chunk?signature=hunter3"}`)
	})
	if err := readFailure(t, table); err == nil || strings.Contains(err.Error(), "hunter") || !strings.Contains(err.Error(), "001003") {
		t.Errorf("got %v, want the code without the secrets", err)
	}
	if got := (<-logins).Environment; !slices.Equal(got.Platform, []string{"disabled"}) || !strings.Contains(got.Minicore, "disabled") {
		t.Errorf("got %+v, want platform detection and minicore disabled", got)
	}
}

// TestSnowflakeDriverLeavesHomeAlone needs a new process, because the driver looks at the
// home directory during initialization and at its first login.
func TestSnowflakeDriverLeavesHomeAlone(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	invalid := filepath.Join(home, "sf_client_config.json")
	if err := os.WriteFile(invalid, []byte("invalid"), 0o600); err != nil {
		t.Fatal(err)
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSnowflakeErrorsHaveNoSecrets$")
	child.Env = append(os.Environ(), "HOME="+home, "TMPDIR="+home, "SF_CLIENT_CONFIG_FILE="+invalid,
		"SF_TEMPORARY_CREDENTIAL_CACHE_DIR=", "XDG_CACHE_HOME=", "SF_DISABLE_MINICORE=", "GITHUB_ACTIONS=")
	if said, err := child.CombinedOutput(); err != nil || !strings.HasPrefix(string(said), "PASS\n") {
		t.Errorf("%v: %s", err, said)
	}
	if entries, err := os.ReadDir(home); err != nil || len(entries) != 1 {
		t.Errorf("the home directory holds %v, %v", entries, err)
	}
}

func TestSnowflakeCancelsItsStatement(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var aborts atomic.Int32
	table, _ := snowflakeAt(t, "usher:password", "", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/queries/v1/abort-request" {
			aborts.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		cancel()
		<-r.Context().Done()
	})
	if _, err := table.Read(ctx, func(source.Row) error { return nil }); !errors.Is(err, context.Canceled) || aborts.Load() != 1 {
		t.Errorf("got %v after %d aborts, want a cancellation after one", err, aborts.Load())
	}
}

func TestSnowflakeRefusesAnUntrustedCertificate(t *testing.T) {
	t.Parallel()
	requireNoProbes(t)
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	err := readFailure(t, source.Table{From: "snowflake://usher:password@account?endpoint=" + server.URL, Name: "c"})
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); !ok {
		t.Errorf("got %v, want a certificate error", err)
	}
}

// TestWarehouseRefusals only opens tables, which connects to nothing.
func TestWarehouseRefusals(t *testing.T) {
	for _, name := range []string{"SNOWFLAKE_TOKEN", "SNOWFLAKE_PASSWORD", "SNOWFLAKE_PRIVATE_KEY_FILE", "GOOGLE_OAUTH_ACCESS_TOKEN", "GOOGLE_APPLICATION_CREDENTIALS"} {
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
		{"snowflake://usher:hunter2@account/shop" + local + "/path", ""},
		{"snowflake://usher:hunter2@account/shop" + local + "&authenticator=externalbrowser", ""},
		{"snowflake://usher:hunter2@account/shop" + local + "&authenticator=workload_identity", ""},
		{"snowflake://usher:hunter2@account/shop" + local + "&clientConfigFile=file", ""},
		{"bigquery://shop/crm" + local, ""},
		{"bigquery://a:hunter2@shop/crm" + local + "&credentials_file=key", ""},
		{"bigquery://shop/crm" + local + "&credentials_file=key&maximum_bytes_billed=1GB", ""},
	} {
		if _, err := source.Open(source.Table{From: c[0], Query: c[1] + " ", ReadOnly: true}); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error without the secret", c, err)
		}
	}
}

// all reads a table into lines "key object".
func all(t *testing.T, table source.Table) (rows, names []string) {
	t.Helper()
	names, err := table.Read(t.Context(), func(row source.Row) error {
		rows = append(rows, sourcetest.Line(row.Key, row.Object, row.Bad))
		return nil
	})
	testutil.Must(t, err)
	return rows, names
}

func readFailure(t *testing.T, table source.Table) error {
	t.Helper()
	_, err := table.Read(t.Context(), func(source.Row) error { return nil })
	return err
}
