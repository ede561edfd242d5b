package routes

import (
	"net/http"
	"reflect"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/usher-audiences/usher/internal/tracker/snowplow"
)

// The types below only describe the gateway's JSON. TestGatewayMatchesDocument compares them with its responses.

type gatewayEvent struct {
	_           struct{}       `additionalProperties:"true"`
	Type        string         `json:"type,omitempty" enum:"track,page,screen,identify,group,alias"`
	UserID      string         `json:"userId,omitempty" doc:"An event needs this or anonymousId."`
	AnonymousID string         `json:"anonymousId,omitempty"`
	MessageID   string         `json:"messageId,omitempty" doc:"Repeat it in a retry, so that the event is deduplicated."`
	Timestamp   string         `json:"timestamp,omitempty" format:"date-time" doc:"Default: when the event is stored."`
	Event       string         `json:"event,omitempty" doc:"The name of a track event."`
	Name        string         `json:"name,omitempty" doc:"The name of a page or screen."`
	GroupID     string         `json:"groupId,omitempty"`
	PreviousID  string         `json:"previousId,omitempty" doc:"The id that an alias merges into userId. Any call merges it if it equals anonymousId."`
	Properties  map[string]any `json:"properties,omitempty"`
	Traits      map[string]any `json:"traits,omitempty"`
	Context     map[string]any `json:"context,omitempty"`
}

type gatewayBatch struct {
	_       struct{}       `additionalProperties:"true"`
	Batch   []gatewayEvent `json:"batch" nullable:"false"`
	SentAt  string         `json:"sentAt,omitempty" format:"date-time" doc:"The sender's clock, by which timestamps are corrected."`
	Context map[string]any `json:"context,omitempty"`
}

type gatewaySnowplowBatch struct {
	_    struct{}            `additionalProperties:"true"`
	Data []map[string]string `json:"data" nullable:"false" doc:"Events in Snowplow's tracker protocol."`
}

type gatewayReceipt struct {
	Success  bool               `json:"success"`
	Rejected []gatewayRejection `json:"rejected,omitempty" nullable:"false" doc:"The first invalid events, identity merges and visitor tokens."`
	Dropped  []gatewayRejection `json:"dropped,omitempty" nullable:"false" doc:"The first events that were dropped or lost traits, such as by an option of the write key."`
}

type gatewayRejection struct {
	Event  int    `json:"event" doc:"Its index in the batch."`
	Reason string `json:"reason"`
	Detail string `json:"detail"`
}

type gatewayError struct {
	Code    string `json:"code" example:"invalid_write_key"`
	Message string `json:"message"`
}

type gatewayVisitor struct {
	AnonymousID string `json:"anonymousId" minLength:"16"`
}

type gatewayToken struct {
	Token string `json:"token" doc:"Valid for 24 hours."`
}

type gatewayFlagRequest struct {
	Context gatewayFlagContext `json:"context"`
}

type gatewayFlagContext struct {
	_            struct{} `additionalProperties:"true"`
	TargetingKey string   `json:"targetingKey" doc:"An anonymous ID of at least 16 characters, or the user ID of usherToken."`
	UsherToken   string   `json:"usherToken,omitempty" doc:"A visitor token that your backend signed."`
}

type gatewayFlag struct {
	Key          string         `json:"key,omitempty"`
	Value        any            `json:"value,omitempty"`
	Reason       string         `json:"reason,omitempty"`
	Variant      string         `json:"variant,omitempty"`
	Metadata     map[string]any `json:"metadata,omitempty"`
	ErrorCode    string         `json:"errorCode,omitempty"`
	ErrorDetails string         `json:"errorDetails,omitempty"`
}

type gatewayFlags struct {
	Flags []gatewayFlag `json:"flags" nullable:"false"`
}

// DescribeGateway adds the gateway's routes to the document of [New]. That API does not serve them, so each
// names its own server. The aliases and settings that only a vendor's SDK requests are left out.
func DescribeGateway(doc *huma.OpenAPI) {
	const description = "A write key, from `usher keys create`."
	schemes := doc.Components.SecuritySchemes
	schemes["writeKey"] = &huma.SecurityScheme{Type: "http", Scheme: "bearer", Description: description}
	schemes["writeKeyBasic"] = &huma.SecurityScheme{Type: "http", Scheme: "basic", Description: description + " It is the user name."}
	schemes["writeKeyHeader"] = &huma.SecurityScheme{Type: "apiKey", In: "header", Name: "X-Write-Key", Description: description}
	schemes["writeKeyQuery"] = &huma.SecurityScheme{Type: "apiKey", In: "query", Name: "writeKey", Description: description}
	d := gatewayDocument{doc}
	d.addEvents()
	d.addSnowplow()
	d.addBrowser()
	d.addFlags()
}

type gatewayDocument struct{ *huma.OpenAPI }

func (d gatewayDocument) addEvents() {
	add := func(name, summary string, body *huma.Schema) {
		op := d.post("/v1/"+name, "send-"+name, summary, body, d.schema(gatewayReceipt{}))
		op.Description = "Status 200 means that the request is stored, even if it has invalid events. Retry after 429 and 5xx. The body may be gzip."
		setResponses(op, d.schema(gatewayError{}), http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusTooManyRequests)
	}
	event := d.schema(gatewayEvent{})
	for _, call := range []string{"track", "page", "screen", "identify", "group", "alias"} {
		add(call, "Send one "+call+" call", event)
	}
	add("batch", "Send a batch of events", d.schema(gatewayBatch{}))
	add("webhook", "Send events from a vendor's webhook", &huma.Schema{OneOf: []*huma.Schema{event, {Type: huma.TypeArray, Items: event}}})
}

func (d gatewayDocument) addSnowplow() {
	op := d.post("/{writeKey}"+snowplow.Path, "send-snowplow", "Send events from a Snowplow tracker", d.schema(gatewaySnowplowBatch{}), d.schema(gatewayReceipt{}))
	op.Description = "Like `/v1/batch`, but an oversized request gets 422. See docs/reference/gateway.md#snowplow."
	op.Parameters = []*huma.Param{
		{Name: "writeKey", In: "path", Required: true, Schema: textSchema(), Description: "A write key. Leave the segment out if a header has the key."},
		{Name: "pings", In: "query", Schema: &huma.Schema{Type: huma.TypeBoolean}, Description: "Store page pings."},
		{Name: "SP-Anonymous", In: "header", Schema: textSchema(), Description: "Store no IP address."},
	}
	op.Security = append(op.Security, map[string][]string{}) // the key in the path suffices
	setResponses(op, d.schema(gatewayError{}), http.StatusBadRequest, http.StatusUnprocessableEntity, http.StatusTooManyRequests)
}

func (d gatewayDocument) addBrowser() {
	d.post("/v1/me/token", "create-visitor-token", "Get a token for an anonymous visitor", d.schema(gatewayVisitor{}), d.schema(gatewayToken{}))

	stream := d.get("/v1/me/stream", "stream-visitor", "Follow a visitor's public memberships and attributes", "text/event-stream")
	stream.Description = "Server-sent events: `memberships`, then `entered`, `exited` and `attributes`. See docs/browser.md."
	stream.Parameters = []*huma.Param{
		{Name: "token", In: "query", Required: true, Schema: textSchema(), Description: "From `/v1/me/token`, or signed by your backend."},
		{Name: "lastEventId", In: "query", Schema: textSchema(), Description: "Resume after this event, unless the header names one."},
		{Name: "Last-Event-ID", In: "header", Schema: textSchema(), Description: "Resume after this event."},
	}

	d.get("/v1/usher.js", "get-browser-script", "Get the browser client", "text/javascript")
	plugin := d.get("/v1/plugin.js", "get-plugin-script", "Get the plugin that copies a vendor SDK's events", "text/javascript")
	plugin.Security, plugin.Responses = nil, map[string]*huma.Response{"200": plugin.Responses["200"]}
}

func (d gatewayDocument) addFlags() {
	request, flag := d.schema(gatewayFlagRequest{}), d.schema(gatewayFlag{})
	all := d.post("/ofrep/v1/evaluate/flags", "evaluate-flags", "Get a visitor's OpenFeature flags", request, d.schema(gatewayFlags{}))
	all.Parameters = []*huma.Param{{Name: "If-None-Match", In: "header", Schema: textSchema(), Description: "The ETag of an earlier response."}}
	all.Responses["304"] = &huma.Response{Description: http.StatusText(http.StatusNotModified)}
	one := d.post("/ofrep/v1/evaluate/flags/{key}", "evaluate-flag", "Get one OpenFeature flag", request, flag)
	one.Parameters = []*huma.Param{{Name: "key", In: "path", Required: true, Schema: textSchema(), Description: "An audience or an attribute."}}
	failure := &huma.Schema{AnyOf: []*huma.Schema{flag, d.schema(gatewayError{})}}
	setResponses(one, failure, http.StatusNotFound)
	for _, op := range []*huma.Operation{all, one} {
		op.Description = "It needs a public write key. A node's HTTP address serves the same route to a lookup token, with every flag."
		setResponses(op, failure, http.StatusBadRequest, http.StatusForbidden, http.StatusNotImplemented, http.StatusServiceUnavailable)
	}
}

func (d gatewayDocument) post(path, id, summary string, request, response *huma.Schema) *huma.Operation {
	op := d.add(http.MethodPost, path, id, summary)
	op.RequestBody = &huma.RequestBody{Required: true, Content: jsonContent(request)}
	setResponses(op, response, http.StatusOK)
	return op
}

func (d gatewayDocument) get(path, id, summary, mediaType string) *huma.Operation {
	op := d.add(http.MethodGet, path, id, summary)
	op.Responses["200"] = &huma.Response{Description: http.StatusText(http.StatusOK), Content: map[string]*huma.MediaType{mediaType: {Schema: textSchema()}}}
	return op
}

// add adds an operation that needs a write key.
func (d gatewayDocument) add(method, path, id, summary string) *huma.Operation {
	op := &huma.Operation{
		Method: method, Path: path, OperationID: id, Summary: summary, Tags: []string{"gateway"}, Responses: map[string]*huma.Response{},
		Security: []map[string][]string{{"writeKey": {}}, {"writeKeyBasic": {}}, {"writeKeyHeader": {}}, {"writeKeyQuery": {}}},
		Servers: []*huma.Server{{URL: "{gateway}", Variables: map[string]*huma.ServerVariable{
			"gateway": {Default: "http://127.0.0.1:8080", Description: "The URL of `usher serve --gateway` or `usher gateway`."},
		}}},
	}
	setResponses(op, d.schema(gatewayError{}), http.StatusUnauthorized, http.StatusForbidden, http.StatusInternalServerError, http.StatusServiceUnavailable)
	d.AddOperation(op)
	return op
}

func (d gatewayDocument) schema(value any) *huma.Schema {
	return d.Components.Schemas.Schema(reflect.TypeOf(value), true, "")
}

func textSchema() *huma.Schema { return &huma.Schema{Type: huma.TypeString} }

func jsonContent(schema *huma.Schema) map[string]*huma.MediaType {
	return map[string]*huma.MediaType{"application/json": {Schema: schema}}
}

func setResponses(op *huma.Operation, body *huma.Schema, statuses ...int) {
	for _, status := range statuses {
		op.Responses[strconv.Itoa(status)] = &huma.Response{Description: http.StatusText(status), Content: jsonContent(body)}
	}
}
