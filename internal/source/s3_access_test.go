package source

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

// serveRestrictedS3 serves STS and a bucket. Only the role can use the bucket, and it can read only the folder users.
func serveRestrictedS3(t *testing.T) string {
	t.Helper()
	const rows = "id,plan\nu,pro\n"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch assumed := r.Header.Get("X-Amz-Security-Token") == "session"; {
		case r.FormValue("Action") == "AssumeRoleWithWebIdentity" && r.FormValue("RoleArn") == "reader" && r.FormValue("WebIdentityToken") == "hunter2":
			fmt.Fprint(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>`+
				`<AccessKeyId>key</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>session</SessionToken>`+
				`<Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`)
		case assumed && r.FormValue("prefix") == "users/":
			fmt.Fprintf(w, `<ListBucketResult><Contents><Key>users/all.csv</Key><Size>%d</Size></Contents></ListBucketResult>`, len(rows))
		case assumed && r.FormValue("list-type") == "2":
			fmt.Fprint(w, `<ListBucketResult></ListBucketResult>`)
		case assumed && r.URL.Path == "/exports/users/all.csv":
			http.ServeContent(w, r, "", time.Now(), strings.NewReader(rows))
		default:
			http.Error(w, `<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>`, http.StatusForbidden)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestS3EmptyStagingFolder(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<ListBucketResult><Contents><Key>users/_temporary/0/</Key></Contents>`+
			`<Contents><Key>users/a.csv</Key><Size>5</Size></Contents></ListBucketResult>`)
	}))
	t.Cleanup(server.Close)
	err := readFailure(t, Table{From: "s3://key:secret@exports/users/?region=us-east-1&endpoint=" + server.URL, Key: "id"})
	if want := "the folder _temporary/0/"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func TestS3WorkloadIdentity(t *testing.T) {
	t.Parallel()
	url, token := serveRestrictedS3(t), sourcetest.File(t, "token", []byte("hunter2\n"))
	at := func(path, options string) Table {
		return Table{From: "s3://exports/" + path + "?endpoint=" + url + options, Key: "id"}
	}
	role := "&sts_endpoint=" + url + "&web_identity_token_file=" + token + "&role_arn="
	fromEnv := at("users", "")
	fromEnv.Env = sourcetest.Env(map[string]string{"AWS_ROLE_ARN": "reader", "AWS_WEB_IDENTITY_TOKEN_FILE": token, "AWS_ENDPOINT_URL_STS": url})
	for _, table := range []Table{at("users", role+"reader"), at("users/all.csv", role+"reader"), fromEnv} {
		rows, _ := all(t, table)
		sourcetest.WantRows(t, rows, []string{`u {"plan":"pro"}`})
	}
	for want, table := range map[string]Table{
		"HTTP 403":      at("staff.csv", role+"reader"),
		"Access Denied": at("users", role+"other"),
		"credentials":   at("users", "&role_arn=reader"),
		"sts_endpoint":  at("users", "&role_arn=reader&web_identity_token_file="+token),
	} {
		if err := readFailure(t, table); !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, ErrIncomplete) || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("%s: got %v, want %q and no token", table.From, err, want)
		}
	}
}
