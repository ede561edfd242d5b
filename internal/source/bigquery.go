package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/usher-audiences/usher/internal/base/retry"
)

// bigQuery is a parsed bigquery://PROJECT/DATASET?OPTIONS. It reads through the REST API.
type bigQuery struct {
	project, dataset, location string
	endpoint                   string
	token, keyFile, metadata   string
	bytesBilledMax             string
}

// bigQueryQuery has the fields that a query request and a job's configuration share.
type bigQueryQuery struct {
	Query          string            `json:"query"`
	UseLegacySQL   bool              `json:"useLegacySql"`
	DefaultDataset map[string]string `json:"defaultDataset,omitempty"`
	BytesBilledMax string            `json:"maximumBytesBilled,omitempty"`
}

// bigQueryPage is a response of jobs.query or jobs.getQueryResults, without its rows.
type bigQueryPage struct {
	Job struct {
		ID       string `json:"jobId"`
		Location string `json:"location"`
	} `json:"jobReference"`
	Complete bool          `json:"jobComplete"`
	Schema   bigQueryField `json:"schema"`
	Rows     *int64        `json:"totalRows,string"`
	Next     string        `json:"pageToken"`
	Errors   []struct {
		Reason  string `json:"reason"`
		Message string `json:"message"`
	} `json:"errors"`
}

var bigQueryAddress = regexp.MustCompile(`^[a-z][a-z0-9-]*(/\w*)?/?$`)

func bigQueryReader(t Table, u *url.URL) (Reader, error) {
	if !bigQueryAddress.MatchString(u.Host+u.Path) || u.User != nil {
		return nil, errors.New("expected bigquery://PROJECT/DATASET?credentials_file=FILE")
	}
	options, err := WarehouseOptions(u, "credentials_file", "metadata_server", "location", "maximum_bytes_billed", "endpoint")
	if err != nil {
		return nil, err
	}
	b := &bigQuery{
		project: u.Host, dataset: strings.Trim(u.Path, "/"), location: options.Get("location"),
		keyFile: options.Get("credentials_file"), bytesBilledMax: options.Get("maximum_bytes_billed"),
	}
	if n, err := strconv.ParseInt(b.bytesBilledMax, 10, 64); options.Has("maximum_bytes_billed") && (err != nil || n <= 0) {
		return nil, errors.New("maximum_bytes_billed: expected a positive number of bytes")
	}
	if options.Has("metadata_server") {
		if b.metadata, err = ParseEndpoint(options.Get("metadata_server")); err != nil || b.keyFile != "" {
			return nil, errors.New("metadata_server: expected a URL such as http://metadata.google.internal, in place of credentials_file")
		}
	} else if b.keyFile == "" {
		b.token, b.keyFile = strings.TrimSpace(Getenv(t, "GOOGLE_OAUTH_ACCESS_TOKEN")), Getenv(t, "GOOGLE_APPLICATION_CREDENTIALS")
	}
	if b.token+b.keyFile+b.metadata == "" {
		return nil, errors.New("no BigQuery credentials: add ?credentials_file=FILE with a service account's JSON key, or ?metadata_server=URL for a workload identity")
	}
	b.endpoint, err = ParseEndpoint(cmp.Or(options.Get("endpoint"), "https://bigquery.googleapis.com"))
	return b.read, err
}

func quoteBigQuery(name string) string {
	return "`" + strings.NewReplacer(`\`, `\\`, "`", "\\`").Replace(name) + "`"
}

func explainBigQuery(r *response, e *apiError) {
	var body struct {
		Error struct {
			Message string `json:"message"`
			Errors  []struct {
				Reason string `json:"reason"`
			} `json:"errors"`
		} `json:"error"`
	}
	_ = r.decode(&body) // a proxy's error page leaves only the status
	e.message = body.Error.Message
	if len(body.Error.Errors) > 0 {
		e.code = body.Error.Errors[0].Reason
	}
	// A rate limit has status 403, as have exhausted quotas and missing permissions.
	e.temporary = e.temporary || e.code == "rateLimitExceeded" || e.code == "jobRateLimitExceeded"
}

func (b *bigQuery) read(ctx context.Context, t Table, each func(Row) error) (names []string, err error) {
	c := &apiClient{base: b.endpoint + "/bigquery/v2/projects/" + b.project}
	c.http = http.Client{Transport: http.DefaultTransport.(*http.Transport).Clone(), Timeout: requestTimeout}
	defer c.http.CloseIdleConnections()
	if c.token, err = b.tokens(c.http.Transport); err != nil {
		return nil, err
	}
	// The cast admits DATE and DATETIME cursors.
	query := bigQueryQuery{Query: WarehouseSQL(t, quoteBigQuery, "CAST(%s AS TIMESTAMP) >= TIMESTAMP %s"), BytesBilledMax: b.bytesBilledMax}
	if b.dataset != "" {
		query.DefaultDataset = map[string]string{"projectId": b.project, "datasetId": b.dataset}
	}
	if t.ReadOnly {
		if err := b.requireSelect(ctx, c, query); err != nil {
			return nil, err
		}
	}
	job, err := runBigQueryJob(ctx, c, query, b.location)
	if err != nil {
		return nil, err
	}
	total := job.page.Rows
	if total == nil { // errors beside a result are only warnings
		return nil, fmt.Errorf("%w: the job has no result; its errors: %q", ErrResponse, job.page.Errors)
	}
	rows, err := NewResultRows(t, job.page.Schema.columns(), each)
	if err != nil {
		return nil, err
	}
	for {
		if err := job.response.eachRow(rows.Add); err != nil {
			return nil, err
		}
		if job.page.Next == "" || rows.Count > *total {
			return rows.finish(*total)
		}
		if err := job.fetch(ctx); err != nil {
			return nil, err
		}
	}
}

// requireSelect has BigQuery parse a query without running it.
func (b *bigQuery) requireSelect(ctx context.Context, c *apiClient, query bigQueryQuery) error {
	request := map[string]any{"configuration": map[string]any{"dryRun": true, "query": query}}
	if b.location != "" {
		request["jobReference"] = map[string]string{"projectId": b.project, "location": b.location}
	}
	var job struct {
		Statistics struct {
			Query struct {
				Type string `json:"statementType"`
			} `json:"query"`
		} `json:"statistics"`
	}
	if _, err := c.call(ctx, "/jobs", request, &job, nil); err != nil {
		return err
	}
	if kind := job.Statistics.Query.Type; kind != "SELECT" {
		return fmt.Errorf("a read-only query must be one SELECT, but its type is %q", kind)
	}
	return nil
}

// bigQueryJob is a query and the current page of its result.
type bigQueryJob struct {
	client       *apiClient
	id, location string
	page         bigQueryPage
	response     *response
	failed       bool // for a reason that a new job may overcome
}

// bigQueryJobsMax bounds the jobs for one query, each of which may be billed.
const bigQueryJobsMax = 3

// transientJobError reports whether a new job may succeed after one has failed for a reason.
func transientJobError(reason string) bool {
	return slices.Contains([]string{"backendError", "internalError", "rateLimitExceeded", "jobBackendError", "jobInternalError", "jobRateLimitExceeded"}, reason)
}

// runBigQueryJob returns a job with its first page. A failed job cannot be resumed, so it starts a new one.
func runBigQueryJob(ctx context.Context, c *apiClient, query bigQueryQuery, location string) (*bigQueryJob, error) {
	for attempt := 1; ; attempt++ {
		j := &bigQueryJob{client: c}
		err := j.run(ctx, query, location)
		if err == nil && j.page.Rows == nil && len(j.page.Errors) > 0 {
			j.failed = transientJobError(j.page.Errors[0].Reason)
		}
		if !j.failed || attempt == bigQueryJobsMax {
			return j, err
		}
		if err := retry.Sleep(ctx, retry.Backoff(2*attempt, backoffMin, backoffMax)); err != nil {
			return nil, err
		}
	}
}

// checkFailed ends the retries of a refused poll if the job itself has failed. BigQuery reports a failed job
// and a failed request with the same reasons, apart from those that start with "job".
func (j *bigQueryJob) checkFailed(ctx context.Context, refusal *apiError) {
	if !transientJobError(refusal.code) {
		return
	}
	j.failed = strings.HasPrefix(refusal.code, "job")
	if !j.failed {
		var job struct {
			Status struct {
				Error *struct{} `json:"errorResult"`
			} `json:"status"`
		}
		r, err := j.client.send(ctx, "/jobs/"+j.id+"?location="+j.location, nil)
		j.failed = err == nil && r.decode(&job) == nil && job.Status.Error != nil
	}
	refusal.temporary = !j.failed
}

// run starts the query and waits for its first page.
func (j *bigQueryJob) run(ctx context.Context, query bigQueryQuery, location string) (err error) {
	request := struct {
		bigQueryQuery
		RequestID     string          `json:"requestId"`
		Location      string          `json:"location,omitempty"`
		TimeoutMs     int             `json:"timeoutMs"` // short, because only a job whose ID is known can be canceled
		FormatOptions map[string]bool `json:"formatOptions"`
	}{query, uuid.NewString(), location, 1000, map[string]bool{"useInt64Timestamp": true}}
	renew := func(_ context.Context, refusal *apiError) {
		if transientJobError(refusal.code) { // the same ID could return the failed job again
			request.RequestID, refusal.temporary = uuid.NewString(), true
		}
	}
	if j.response, err = j.client.call(ctx, "/queries", &request, &j.page, renew); err != nil {
		return err
	}
	j.id, j.location = url.PathEscape(j.page.Job.ID), url.QueryEscape(j.page.Job.Location)
	if j.page.Complete {
		return nil
	}
	return j.client.await(ctx, "/jobs/"+j.id+"/cancel?location="+j.location, func() (bool, error) {
		err := j.fetch(ctx)
		return j.page.Complete, err
	})
}

// fetch replaces the current page with the next one. BigQuery limits a page's size.
func (j *bigQueryJob) fetch(ctx context.Context) (err error) {
	path := "/queries/" + j.id + "?formatOptions.useInt64Timestamp=true&prettyPrint=false&location=" + j.location
	if j.page.Next != "" {
		path += "&pageToken=" + url.QueryEscape(j.page.Next)
	}
	j.page = bigQueryPage{}
	j.response, err = j.client.call(ctx, path, nil, &j.page, j.checkFailed)
	return err
}
