package source

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/usher-audiences/usher/internal/source/sourcetest"
)

// bigQueryServer follows the REST reference of jobs.query, jobs.getQueryResults, jobs.insert,
// jobs.get and jobs.cancel. Each page has one row.
type bigQueryServer struct {
	sync.Mutex
	url           string
	fields        string
	rows          []string
	missing       int    // rows that it announces but does not have
	unfinished    int    // responses before the job is complete
	statementType string // of a dry run
	fault         func(call int) (status int, reason string)
	calls, tokens int
	scopes        string                    // of the last token
	queries       map[string]map[string]any // by request ID
	canceled      bool
	failedJobs    int // the first jobs fail with jobError, once they are polled
	jobError      string
}

func serveBigQuery(t *testing.T, s *bigQueryServer) Table {
	t.Helper()
	s.queries = make(map[string]map[string]any)
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.url = server.URL
	key, _ := json.Marshal(googleKey{Type: "service_account", TokenURI: s.url + "/token", ClientEmail: "usher@shop.test", PrivateKey: string(sourcetest.KeyPEM())})
	return Table{From: "bigquery://shop/crm?endpoint=" + s.url + "&credentials_file=" + sourcetest.File(t, "key.json", key), Name: "customers", Key: "id"}
}

func (s *bigQueryServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.Lock()
	defer s.Unlock()
	refuse := func(status int, reason string) {
		w.Header().Set("Retry-After", "0")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error":{"code":%d,"message":"refused %s","errors":[{"domain":"global","reason":%q}]}}`, status, r.Header.Get("Authorization"), reason)
	}
	if r.URL.Path == "/token" {
		claims, err := sourcetest.VerifiedClaims(r.FormValue("assertion"))
		if (err != nil || claims["iss"] != "usher@shop.test" || claims["aud"] != s.url+"/token") && r.FormValue("refresh_token") != "refresh" {
			http.Error(w, r.Form.Encode(), http.StatusBadRequest)
			return
		}
		s.tokens, s.scopes = s.tokens+1, fmt.Sprint(claims["scope"])
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"access_token":"hunter2","token_type":"Bearer","expires_in":3600}`)
		return
	}
	if r.URL.Path == "/computeMetadata/v1/instance/service-accounts/default/token" && r.Header.Get("Metadata-Flavor") == "Google" {
		s.tokens, s.scopes = s.tokens+1, r.FormValue("scopes")
		fmt.Fprint(w, `{"access_token":"hunter2","token_type":"Bearer","expires_in":3600}`)
		return
	}
	if s.calls++; s.fault != nil {
		if status, reason := s.fault(s.calls); status != 0 {
			refuse(status, reason)
			return
		}
	}
	var body map[string]any
	_ = json.NewDecoder(r.Body).Decode(&body)
	options := r.URL.Query()
	switch route := r.Method + " " + strings.TrimPrefix(r.URL.Path, "/bigquery/v2/projects/shop"); {
	case r.Header.Get("Authorization") != "Bearer hunter2":
		refuse(http.StatusUnauthorized, "authError")
	case route == "POST /jobs" && body["configuration"].(map[string]any)["dryRun"] == true:
		fmt.Fprintf(w, `{"statistics":{"query":{"statementType":%q}}}`, s.statementType)
	case route == "POST /queries" && body["useLegacySql"] == false && fmt.Sprint(body["formatOptions"]) == "map[useInt64Timestamp:true]":
		s.queries[body["requestId"].(string)] = body
		if len(s.queries) <= s.failedJobs {
			s.unfinished = 1
		}
		s.page(w, 0)
	case options.Get("location") != "europe-west3":
		refuse(http.StatusNotFound, "notFound")
	case route == "GET /queries/job_1" && len(s.queries) <= s.failedJobs:
		refuse(map[string]int{"jobBackendError": http.StatusBadRequest, "backendError": http.StatusServiceUnavailable}[s.jobError], s.jobError)
	case route == "GET /jobs/job_1" && len(s.queries) <= s.failedJobs:
		fmt.Fprintf(w, `{"status":{"state":"DONE","errorResult":{"reason":%q}}}`, s.jobError)
	case route == "GET /jobs/job_1":
		fmt.Fprint(w, `{"status":{"state":"RUNNING"}}`)
	case route == "GET /queries/job_1" && options.Get("formatOptions.useInt64Timestamp") == "true":
		n, _ := strconv.Atoi(strings.TrimPrefix(options.Get("pageToken"), "a+b="))
		s.page(w, n)
	case route == "POST /jobs/job_1/cancel":
		s.canceled = true
	default:
		refuse(http.StatusBadRequest, "invalid")
	}
}

func (s *bigQueryServer) page(w io.Writer, n int) {
	fmt.Fprint(w, `{"jobReference":{"projectId":"shop","jobId":"job_1","location":"europe-west3"},`)
	if s.unfinished > 0 {
		s.unfinished--
		fmt.Fprint(w, `"jobComplete":false}`)
		return
	}
	if n < len(s.rows) {
		fmt.Fprintf(w, `"rows":[{"f":[%s]}],`, s.rows[n])
	}
	if n+1 < len(s.rows) {
		fmt.Fprintf(w, `"pageToken":"a+b=%d",`, n+1)
	}
	fmt.Fprintf(w, `"schema":{"fields":[%s]},"totalRows":"%d","jobComplete":true}`, s.fields, len(s.rows)+s.missing)
}

const bigQueryID = `{"name":"id","type":"INTEGER"}`

func TestBigQueryValues(t *testing.T) {
	t.Parallel()
	s := &bigQueryServer{fields: bigQueryID, rows: []string{`{"v":"9007199254740993"}`, `{"v":"2"}`}}
	var values, nulls []string
	for i, c := range [][3]string{
		{`"STRING"`, `"é \"x\""`, `"é \"x\""`},
		{`"STRING"`, `""`, `""`},
		{`"NUMERIC"`, `"-120.50"`, `-120.5`},
		{`"BIGNUMERIC"`, `"123456789012345678901234567890.00000000000000000001"`, `123456789012345678901234567890.00000000000000000001`},
		{`"FLOAT"`, `"1.234567E7"`, `12345670`},
		{`"FLOAT"`, `"NaN"`, `null`},
		{`"FLOAT"`, `"-Infinity"`, `null`},
		{`"BOOLEAN"`, `"false"`, `false`},
		{`"BYTES"`, `"aGk="`, `"6869"`},
		{`"TIMESTAMP"`, `"1767323045678901"`, `"2026-01-02T03:04:05.678901Z"`},
		{`"TIMESTAMP"`, `"-62135596800000000"`, `"0001-01-01T00:00:00Z"`},
		{`"DATETIME"`, `"2026-01-02T03:04:05.678000"`, `"2026-01-02T03:04:05.678Z"`},
		{`"DATE"`, `"2026-01-02"`, `"2026-01-02"`},
		{`"TIME"`, `"23:01:59.500000"`, `"23:01:59.5"`},
		{`"JSON"`, `"{\"a\": [9007199254740993, null]}"`, `{"a":[9007199254740993,null]}`},
		{`"GEOGRAPHY"`, `"POINT(1 2)"`, `"POINT(1 2)"`},
		{`"RANGE","rangeElementType":{"type":"TIMESTAMP"}`, `"[1000000, UNBOUNDED)"`, `{"start":"1970-01-01T00:00:01Z","end":null}`},
		{`"INTEGER","mode":"REPEATED"`, `[]`, `[]`},
		{
			`"RECORD","mode":"REPEATED","fields":[{"name":"n","type":"INTEGER"},{"name":"tags","type":"STRING","mode":"REPEATED"}]`,
			`[{"v":{"f":[{"v":"1"},{"v":[{"v":"a"},{"v":"b"}]}]}},{"v":{"f":[{"v":null},{"v":[]}]}}]`, `[{"n":1,"tags":["a","b"]},{"n":null,"tags":[]}]`,
		},
	} {
		s.fields += fmt.Sprintf(`,{"name":"c%d","type":%s}`, i, c[0])
		s.rows[0], s.rows[1] = s.rows[0]+`,{"v":`+c[1]+`}`, s.rows[1]+`,{"v":null}`
		values, nulls = append(values, fmt.Sprintf(`"c%d":%s`, i, c[2])), append(nulls, fmt.Sprintf(`"c%d":null`, i))
	}
	rows, _ := all(t, serveBigQuery(t, s))
	sourcetest.WantRows(t, rows, []string{"9007199254740993 {" + strings.Join(values, ",") + "}", "2 {" + strings.Join(nulls, ",") + "}"})

	rows, _ = all(t, serveBigQuery(t, &bigQueryServer{fields: `{"name":"id","type":"FLOAT"}`, rows: []string{`{"v":"1234567.0"}`, `{"v":null}`, `{"v":"1.0E17"}`}}))
	if rows[0] != "1234567 {}" || !strings.HasPrefix(rows[1], "bad: ") || !strings.HasPrefix(rows[2], "bad: ") {
		t.Errorf("floating-point keys: %q", rows)
	}
	rows, names := all(t, serveBigQuery(t, &bigQueryServer{fields: bigQueryID + `,{"name":"plan","type":"STRING"}`}))
	sourcetest.WantRows(t, append(rows, names...), []string{"plan"})
}

func TestBigQueryWaitsRetriesAndPages(t *testing.T) {
	t.Parallel()
	s := &bigQueryServer{
		fields: bigQueryID + `,{"name":"at","type":"DATE"}`, unfinished: 2, statementType: "SELECT",
		rows: []string{`{"v":"1"},{"v":"2026-01-03"}`, `{"v":"2"},{"v":null}`, `{"v":"3"},{"v":"2026-01-04"}`},
		fault: func(call int) (int, string) { // every request fails twice
			return []int{0, http.StatusForbidden, http.StatusServiceUnavailable}[call%3], []string{"", "rateLimitExceeded", "backendError"}[call%3]
		},
	}
	table := serveBigQuery(t, s)
	table.From += "&maximum_bytes_billed=1000"
	table.Name, table.ReadOnly, table.Cursor = "crm.a`b", true, &Cursor{"at", "2026-01-02T03:04:05Z"}
	rows, _ := all(t, table)
	sourcetest.WantRows(t, rows, []string{`1 {"at":"2026-01-03"}`, `2 {"at":null}`, `3 {"at":"2026-01-04"}`})
	s.Lock()
	defer s.Unlock()
	if len(s.queries) != 1 || s.tokens != 1 || s.canceled {
		t.Errorf("got %d queries, %d tokens, canceled %v; want one of each", len(s.queries), s.tokens, s.canceled)
	}
	for _, q := range s.queries {
		sourcetest.WantRows(t, []string{q["query"].(string), fmt.Sprint(q["defaultDataset"], q["maximumBytesBilled"])}, []string{
			"SELECT * FROM `crm`.`a\\`b` WHERE (CAST(`at` AS TIMESTAMP) >= TIMESTAMP '2026-01-02 03:04:05.000000+00:00' OR `at` IS NULL)",
			"map[datasetId:crm projectId:shop]1000",
		})
	}
}

func TestBigQueryFailures(t *testing.T) {
	t.Parallel()
	for reason, c := range map[string]struct{ status, calls int }{
		"invalidQuery": {http.StatusBadRequest, 1}, "quotaExceeded": {http.StatusForbidden, 1}, "rateLimitExceeded": {http.StatusForbidden, attemptsMax},
	} {
		s := &bigQueryServer{fault: func(int) (int, string) { return c.status, reason }}
		err := readFailure(t, serveBigQuery(t, s))
		s.Lock()
		if refusal, ok := errors.AsType[*apiError](err); !ok || refusal.code != reason || s.calls != c.calls || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v after %d calls, want that code after %d, and no token", reason, err, s.calls, c.calls)
		}
		s.Unlock()
	}
	for name, s := range map[string]*bigQueryServer{
		"a missing row":      {fields: bigQueryID, rows: []string{`{"v":"1"}`}, missing: 1},
		"a missing cell":     {fields: bigQueryID, rows: []string{``}},
		"an invalid number":  {fields: bigQueryID, rows: []string{`{"v":"x"}`}},
		"seconds as a float": {fields: bigQueryID + `,{"name":"at","type":"TIMESTAMP"}`, rows: []string{`{"v":"1"},{"v":"1.7E9"}`}},
	} {
		if err := readFailure(t, serveBigQuery(t, s)); !errors.Is(err, ErrResponse) {
			t.Errorf("%s: got %v, want %v", name, err, ErrResponse)
		}
	}
	s := &bigQueryServer{fields: bigQueryID, statementType: "SCRIPT"}
	table := serveBigQuery(t, s)
	table.ReadOnly = true
	err := readFailure(t, table)
	s.Lock()
	defer s.Unlock()
	if err == nil || s.calls != 1 || len(s.queries) != 0 {
		t.Errorf("a script: got %v after %d calls, want a refusal after the dry run", err, s.calls)
	}
}

func TestBigQueryReplacesAFailedJob(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		server *bigQueryServer
		jobs   int
		fails  bool
	}{
		"a job's error":       {&bigQueryServer{failedJobs: 1, jobError: "jobBackendError"}, 2, false},
		"an ambiguous reason": {&bigQueryServer{failedJobs: 1, jobError: "backendError"}, 2, false},
		"a lasting error":     {&bigQueryServer{failedJobs: 100, jobError: "jobBackendError"}, bigQueryJobsMax, true},
		"an immediate error": {&bigQueryServer{fault: func(call int) (int, string) {
			return map[int]int{1: http.StatusBadRequest}[call], "jobInternalError"
		}}, 1, false},
	} {
		s := c.server
		s.fields, s.rows = bigQueryID, []string{`{"v":"1"}`}
		err := readFailure(t, serveBigQuery(t, s))
		s.Lock()
		if (err != nil) != c.fails || len(s.queries) != c.jobs || s.calls >= attemptsMax {
			t.Errorf("%s: got %v after %d jobs and %d calls, want %d jobs", name, err, len(s.queries), s.calls, c.jobs)
		}
		s.Unlock()
	}
}

func TestBigQueryTokensCoverSheets(t *testing.T) {
	t.Parallel()
	s := &bigQueryServer{fields: bigQueryID, rows: []string{`{"v":"1"}`, `{"v":"2"}`}}
	key := serveBigQuery(t, s)
	workload := key
	workload.From = "bigquery://shop?endpoint=" + s.url + "&metadata_server=" + s.url
	for i, table := range []Table{key, workload} {
		rows, _ := all(t, table)
		s.Lock()
		if len(rows) != 2 || s.tokens != i+1 || !strings.Contains(s.scopes, "auth/bigquery") || !strings.Contains(s.scopes, "auth/drive.readonly") {
			t.Errorf("%s: got %q with %d tokens for %q", table.From, rows, s.tokens, s.scopes)
		}
		s.scopes = ""
		s.Unlock()
	}
}

func TestBigQueryCancelsItsJob(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := &bigQueryServer{unfinished: 100, fault: func(call int) (int, string) {
		if call == 2 {
			cancel()
		}
		return 0, ""
	}}
	_, err := serveBigQuery(t, s).Read(ctx, func(Row) error { return nil })
	s.Lock()
	defer s.Unlock()
	if !errors.Is(err, context.Canceled) || !s.canceled {
		t.Errorf("got %v, job canceled: %v", err, s.canceled)
	}
}

func TestBigQueryCredentials(t *testing.T) {
	t.Parallel()
	s := &bigQueryServer{fields: bigQueryID}
	table := serveBigQuery(t, s)
	table.From = "bigquery://shop?endpoint=" + s.url
	keyFile := func(fields string) map[string]string {
		return map[string]string{"GOOGLE_APPLICATION_CREDENTIALS": sourcetest.File(t, "key.json", []byte(`{"token_uri":"`+s.url+`/token",`+fields+`}`))}
	}
	for _, c := range []struct {
		env   map[string]string
		valid bool
	}{
		{map[string]string{"GOOGLE_OAUTH_ACCESS_TOKEN": "hunter2"}, true},
		{keyFile(`"type":"authorized_user","refresh_token":"refresh"`), true},
		{keyFile(`"type":"authorized_user","refresh_token":"hunter2"`), false},
		{keyFile(`"type":"external_account","refresh_token":"refresh"`), false},
		{keyFile(`"type":"service_account","private_key":"hunter2"`), false},
		{map[string]string{"GOOGLE_APPLICATION_CREDENTIALS": `{"private_key":"hunter2"}`}, false},
		{nil, false},
	} {
		table.Env = sourcetest.Env(c.env)
		if err := readFailure(t, table); (err == nil) != c.valid || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("%v: got %v; want success: %v, and no secret", c.env, err, c.valid)
		}
	}
}
