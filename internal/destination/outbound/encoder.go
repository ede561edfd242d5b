package outbound

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/net/http/httpguts"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/internal/destination/mapping"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// Encoder builds a destination's requests, without secrets and without I/O.
type Encoder struct {
	cfg    preset.Config
	format *Format
	limits preset.Limits

	fixed                   map[string]string // headers, with references
	body, headers, urlParam *mapping.Template
	addresses               []Address
}

// NewEncoder checks a configuration. An error is a [preset.FieldError].
func NewEncoder(cfg preset.Config, format *Format) (*Encoder, error) {
	cfg.URL = cmp.Or(cfg.URL, format.URL)
	e := &Encoder{cfg: cfg, format: format, limits: format.Limits, fixed: map[string]string{}}
	if cfg.Batch > e.limits.Items {
		return nil, preset.Invalid("batch", "the limit for %s is %d", cfg.To, e.limits.Items)
	}
	e.limits.Items = cmp.Or(cfg.Batch, e.limits.Items)
	if cfg.Rate != 0 {
		e.limits.Rate, e.limits.RateOfItems = cfg.Rate, false
	}
	if err := checkURL(cfg.URL, cfg.Params); err != nil && format.Subject == "" {
		return nil, err
	}
	if len(cfg.Params) > 0 && format.Limits.Items > 1 {
		return nil, preset.Invalid("params", "%s sends batches, so its URL cannot depend on a transition", cfg.To)
	}
	formulas, err := e.splitHeaders()
	if err != nil {
		return nil, err
	}
	if e.headers, err = mapping.Compile("headers", formulas); err != nil {
		return nil, err
	}
	if e.urlParam, err = mapping.Compile("params", cfg.Params); err != nil {
		return nil, err
	}
	if e.body, err = mapping.Compile("map", cfg.Map); err != nil {
		return nil, err
	}
	if err := e.findAddresses(); err != nil {
		return nil, err
	}
	for _, f := range e.Formulas() {
		if f.ReadsAttributes && cfg.Mode != preset.Trigger {
			return nil, &preset.FieldError{Path: f.Path, Err: errors.New("only a trigger reads user: add mode: trigger, or carry the value")}
		}
	}
	return e, nil
}

// splitHeaders keeps the fixed headers and returns those with formulas.
func (e *Encoder) splitHeaders() (map[string]any, error) {
	formulas, seen := map[string]any{}, map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(e.cfg.Headers)) {
		canonical := http.CanonicalHeaderKey(name)
		text, fixed := e.cfg.Headers[name].(string)
		var problem string
		switch {
		case !httpguts.ValidHeaderFieldName(name):
			problem = "is not a valid header name"
		case reservedHeader(canonical) || slices.Contains(e.format.SecretHeaders, canonical):
			problem = "cannot be set"
		case seen[canonical]:
			problem = "is set twice"
		case fixed && !validHeaderValue(text):
			problem = "contains a control character"
		case !fixed && e.format.Limits.Items > 1:
			problem = e.cfg.To + " sends batches, so its headers cannot depend on a transition"
		case fixed:
			e.fixed[canonical] = text
		default:
			formulas[name] = e.cfg.Headers[name]
		}
		seen[canonical] = true
		if problem != "" {
			return nil, &preset.FieldError{Path: []string{"headers", name}, Err: errors.New(problem)}
		}
	}
	return formulas, nil
}

// reservedHeader reports whether a header could route a request elsewhere, forge
// the sender's own, or make a receiver encode or split an echoed secret.
func reservedHeader(name string) bool {
	for _, prefix := range []string{"Proxy-", "Webhook-", "Usher-", "X-Forwarded-"} {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return slices.Contains([]string{
		"Accept-Charset", "Accept-Encoding", "Connection", "Content-Encoding", "Content-Length", "Expect", "Forwarded", "Host",
		"Keep-Alive", "Range", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
	}, name)
}

func validHeaderValue(value string) bool { return !strings.ContainsFunc(value, unicode.IsControl) }

// Limits implements [preset.Sender].
func (e *Encoder) Limits() preset.Limits { return e.limits }

// Encode implements [preset.Sender].
func (e *Encoder) Encode(id string, t *usher.Transition) (preset.Item, error) {
	return e.EncodeFor(id, t, nil)
}

// EncodeFor is Encode with the recipient's attributes.
func (e *Encoder) EncodeFor(id string, t *usher.Transition, user usher.Values) (preset.Item, error) {
	return e.EncodeUntil(id, t, user, time.Time{})
}

// EncodeUntil implements [preset.UserEncoder].
func (e *Encoder) EncodeUntil(id string, t *usher.Transition, user usher.Values, until time.Time) (preset.Item, error) {
	return e.encode(&mapping.Input{ID: id, Transition: t, User: user}, Message{Until: until})
}

// ReadsAttributes implements [preset.UserEncoder].
func (e *Encoder) ReadsAttributes() bool {
	return slices.ContainsFunc(e.Formulas(), func(f mapping.Formula) bool { return f.ReadsAttributes })
}

// EncodeInitial implements [preset.InitialEncoder].
func (e *Encoder) EncodeInitial(id string, t *usher.Transition) (preset.Item, error) {
	return e.encode(&mapping.Input{ID: id, Transition: t}, Message{Initial: true})
}

// encode completes m, which says what kind of message it is.
func (e *Encoder) encode(in *mapping.Input, m Message) (preset.Item, error) {
	id, t := in.ID, in.Transition
	item := preset.Item{ID: id}
	var err error
	if t.Scope != "" { // apply has checked a stored destination, but not a webhook
		err = e.CheckEntity(t.Scope, t.UserID+t.AnonymousID != "")
	}
	if err == nil {
		err = e.checkAddress(in)
	}
	if err != nil {
		return item, err
	}
	if item.Path, err = texts("params", e.urlParam, in, checkParam); err != nil {
		return item, err
	}
	for name := range e.cfg.Params {
		if _, ok := item.Path[name]; !ok {
			return item, &preset.FieldError{Path: []string{"params", name}, Err: errors.New("has no value")}
		}
	}
	if item.Header, err = texts("headers", e.headers, in, checkHeader); err != nil {
		return item, err
	}
	if item.Header == nil && e.format.Limits.Items == 1 {
		item.Header = map[string]string{}
	}
	m.Transition = t
	m.ID = id
	m.Header = item.Header
	if m.Mapped, err = e.body.Apply(in); err != nil {
		return item, err
	}
	if m.Trial != nil {
		e.findTester(&m)
	}
	if item.Body, err = e.format.Encode(&m); err != nil {
		if errors.Is(err, ErrAnonymous) && m.Entered() && len(e.addresses) > 0 { // the map is right, but has no value
			err = fmt.Errorf("%w: %w", preset.ErrNoAddress, err)
		}
		return item, err
	}
	item.Parts = m.Parts
	if e.limits.Bytes > 0 && item.Size() > e.limits.Bytes {
		return item, fmt.Errorf("the payload has %d bytes: the limit is %d", len(item.Body), e.limits.Bytes-1)
	}
	return item, nil
}

func checkHeader(value string) error {
	if !validHeaderValue(value) {
		return errors.New("a value in a header must not contain a line break or another control character")
	}
	return nil
}

// texts applies a template whose values must be text.
func texts(field string, template *mapping.Template, in *mapping.Input, check func(string) error) (map[string]string, error) {
	values, err := template.Apply(in)
	if err != nil || values == nil {
		return nil, err
	}
	out := make(map[string]string, len(values))
	for _, name := range slices.Sorted(maps.Keys(values)) {
		text, ok := mapping.Text(values[name])
		switch {
		case !ok:
			err = errors.New("must be text, a number or a boolean")
		case len(text) > paramMax:
			err = fmt.Errorf("has %d bytes: the limit is %d", len(text), paramMax)
		default:
			err = check(text)
		}
		if err != nil {
			return nil, &preset.FieldError{Path: []string{field, name}, Err: err}
		}
		out[name] = text
	}
	return out, nil
}

func (e *Encoder) payload(batch []preset.Item) []byte {
	size := len(e.format.Prefix) + len(e.format.Suffix)
	for _, item := range batch {
		size += item.Size()
	}
	out := append(make([]byte, 0, size), e.format.Prefix...)
	for i, item := range batch {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, item.Body...)
	}
	return append(out, e.format.Suffix...)
}

// header returns a request's headers, but for Format.SecretHeaders. Mapped
// values are never searched for references.
func (e *Encoder) header(fixed map[string]string, first preset.Item) http.Header {
	header := http.Header{"Content-Type": {"application/json"}, "User-Agent": {"usher"}}
	for _, layer := range []map[string]string{e.format.Header, fixed, first.Header} {
		for name, value := range layer {
			header.Set(name, value)
		}
	}
	return header
}

// Preview is a request as it is shown to users: secrets are references or
// [Redacted].
type Preview struct {
	Method string            `json:"method"`
	URL    string            `json:"url"`
	Header map[string]string `json:"headers"`
	Body   string            `json:"body"`
}

// Preview returns the request that Write would send for a batch.
func (e *Encoder) Preview(batch []preset.Item) Preview {
	if e.format.Subject != "" {
		return Preview{Method: "NATS", URL: e.format.Subject, Header: map[string]string{}, Body: string(batch[0].Body)}
	}
	p := Preview{
		Method: http.MethodPost, URL: showURL(e.cfg.URL, e.format.Path, batch[0].Path),
		Header: map[string]string{}, Body: string(e.payload(batch)),
	}
	for name, values := range e.header(e.fixed, batch[0]) {
		p.Header[name] = values[0]
		if text, ok := e.fixed[name]; ok && SecretName(name) && len(References(text)) == 0 {
			p.Header[name] = Redacted
		}
	}
	for _, name := range e.format.SecretHeaders {
		p.Header[name] = Redacted
	}
	return p
}

// SecretName reports whether a header or query parameter of this name usually
// holds a secret.
func SecretName(name string) bool {
	name = plainName(name)
	return slices.Contains([]string{"key", "sig", "auth", "xauth", "xkey"}, name) || slices.ContainsFunc([]string{
		"authorization", "cookie", "token", "secret", "password", "signature",
		"apikey", "accesskey", "authkey", "writekey", "privatekey", "subscriptionkey", "functionskey",
	}, func(word string) bool { return strings.Contains(name, word) })
}
