package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/google/uuid"
)

// bigQuery is a parsed bigquery://PROJECT/DATASET?OPTIONS. It reads through the REST API.
type bigQuery struct {
	project, dataset, location string
	endpoint                   string
	token, keyFile             string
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
		Message string `json:"message"`
	} `json:"errors"`
}

var bigQueryAddress = regexp.MustCompile(`^[a-z][a-z0-9-]*(/\w*)?/?$`)

func bigQueryReader(t Table, u *url.URL) (reader, error) {
	if !bigQueryAddress.MatchString(u.Host+u.Path) || u.User != nil {
		return nil, errors.New("expected bigquery://PROJECT/DATASET?credentials_file=FILE")
	}
	options, err := warehouseOptions(u, "credentials_file", "location", "maximum_bytes_billed", "endpoint")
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
	if b.keyFile == "" {
		b.token, b.keyFile = strings.TrimSpace(t.env("GOOGLE_OAUTH_ACCESS_TOKEN")), t.env("GOOGLE_APPLICATION_CREDENTIALS")
	}
	if b.token+b.keyFile == "" {
		return nil, errors.New("no BigQuery credentials: add ?credentials_file=FILE with a service account's JSON key")
	}
	b.endpoint, err = parseEndpoint(cmp.Or(options.Get("endpoint"), "https://bigquery.googleapis.com"))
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
	if e.message = body.Error.Message; len(body.Error.Errors) > 0 {
		e.code = body.Error.Errors[0].Reason
	}
	// A rate limit has status 403, as have exhausted quotas and missing permissions.
	e.temporary = e.temporary || e.code == "rateLimitExceeded" || e.code == "jobRateLimitExceeded"
}

func (b *bigQuery) read(ctx context.Context, t Table, each func(Row) error) (names []string, err error) {
	c := newAPIClient(b.endpoint+"/bigquery/v2/projects/"+b.project, explainBigQuery)
	defer c.http.CloseIdleConnections()
	if c.token, err = b.tokens(c.http.Transport); err != nil {
		return nil, err
	}
	// The cast admits DATE and DATETIME cursors.
	query := bigQueryQuery{Query: t.warehouseSQL(quoteBigQuery, "CAST(%s AS TIMESTAMP) >= TIMESTAMP %s"), BytesBilledMax: b.bytesBilledMax}
	if b.dataset != "" {
		query.DefaultDataset = map[string]string{"projectId": b.project, "datasetId": b.dataset}
	}
	if t.ReadOnly {
		if err := b.requireSelect(ctx, c, query); err != nil {
			return nil, err
		}
	}
	job := bigQueryJob{client: c}
	if err := job.run(ctx, query, b.location); err != nil {
		return nil, err
	}
	total := job.page.Rows
	if total == nil { // errors beside a result are only warnings
		return nil, fmt.Errorf("%w: the job has no result; its errors: %q", errResponse, job.page.Errors)
	}
	rows, err := t.resultRows(job.page.Schema.columns(), each)
	if err != nil {
		return nil, err
	}
	for {
		if err := eachElement(job.response, "rows", func(row bigQueryRecord) error { return rows.add(row.cells()) }); err != nil {
			return nil, err
		}
		if job.page.Next == "" || rows.count > *total {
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
	if _, err := c.call(ctx, "/jobs", request, &job); err != nil {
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
	if j.response, err = j.client.call(ctx, "/queries", request, &j.page); err != nil {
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
	j.response, err = j.client.call(ctx, path, nil, &j.page)
	return err
}
