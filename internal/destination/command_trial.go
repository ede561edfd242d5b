package destination

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/usher-audiences/usher"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination/catalog"
	"github.com/usher-audiences/usher/internal/destination/example"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
	"github.com/usher-audiences/usher/internal/destination/preset/klaviyo"
	"github.com/usher-audiences/usher/internal/destination/workers"
	"github.com/usher-audiences/usher/rules/audience"
)

const (
	// sampleUser is the user of an invented transition.
	sampleUser = "usher-test"
	// sampleNumber is the address of a dry run that needs a phone number. Its range is reserved for fiction.
	sampleNumber = "+12025550100"
)

// TestOptions select the transition of a test request.
type TestOptions struct {
	Key        string          `json:"key,omitempty" doc:"Send this user's or entity's latest transition, whatever the destination's mode. Default: an invented entry."`
	Audience   string          `json:"audience,omitempty" pattern:"^[a-z0-9-]+$" doc:"The transition's audience, for a destination of all audiences."`
	Data       json.RawMessage `json:"data,omitempty" doc:"An object with the carried values of the invented entry. The others get examples, and null leaves one out."`
	Attributes usher.Values    `json:"attributes,omitempty" doc:"The attributes of the invented entry's recipient, which formulas read as user. The others get examples, and null leaves one out."`
	SendTo     string          `json:"sendTo,omitempty" doc:"On a channel, one of its test addresses. Default: the first."`
	DryRun     bool            `json:"dryRun,omitempty" doc:"Only show the request."`

	// Drafts are definitions that are not applied yet, and that the destination is tested with.
	Drafts []*audience.Definition `json:"-"`
	// asDelivered shows an invented entry as a real one would be sent, with its ID and its whole profile.
	asDelivered bool
}

// TestResult is a test request and its response, without secrets.
type TestResult struct {
	Request  outbound.Preview `json:"request"`
	Response *TestResponse    `json:"response,omitempty" doc:"Absent in a dry run."`
	Examples *example.Values  `json:"examples,omitempty" doc:"What an invented entry has unless the test gives another value."`
}

// TestResponse is how a test request ended.
type TestResponse struct {
	Outcome preset.Outcome `json:"outcome" enum:"delivered,retry,throttled,blocked,rejected,gone"`
	Status  int            `json:"status,omitempty" doc:"Absent if there was no response."`
	Body    string         `json:"body,omitempty" doc:"The first 4 KB, on one line."`
	Error   string         `json:"error,omitempty"`
}

// Test sends one request with this or another node's secrets, even if the destination is
// paused. It changes no count and no position. A dry run is not audited, and needs a
// node only to read a real recipient.
func (s *Service) Test(ctx context.Context, actor control.Actor, name string, o *TestOptions) (*TestResult, error) {
	d, err := s.find(ctx, name)
	if err != nil {
		return nil, err
	}
	if d.invalid != nil {
		return nil, control.Refusef(control.CodeInvalid, "destination %s: %v", name, d.invalid)
	}
	return s.test(ctx, actor, d, *o)
}

func (s *Service) test(ctx context.Context, actor control.Actor, d *stored, o TestOptions) (*TestResult, error) {
	if err := cmp.Or(authorize(ctx, &d.Destination), o.address(&d.Destination)); err != nil {
		return nil, err
	}
	result, batch, err := s.encodeSample(ctx, &d.Destination, &o)
	if err != nil || o.DryRun {
		return result, err
	}
	err = s.control.Audited(ctx, actor, auditEntry("test", d.Destination.Name), func() error {
		elsewhere, err := s.delegate(ctx, d, task{Batch: batch})
		if elsewhere != nil {
			result.Response = elsewhere.Response
		} else if err == nil {
			result.Response, err = s.sendTest(ctx, &d.Destination, batch)
		}
		return err
	})
	return result, err
}

// address directs a test on a channel to one of its test addresses.
func (o *TestOptions) address(cfg *preset.Config) error {
	if cfg.Policy == nil {
		if o.SendTo != "" {
			return control.Refusef(control.CodeInvalid, "destination %s has no channel, and so no test addresses", cfg.Name)
		}
		return nil
	}
	listed := cfg.Policy.TestAddresses
	to := cmp.Or(o.SendTo, cmp.Or(listed...), "ADDRESS")
	sendsToUnlisted := !o.DryRun && !slices.Contains(listed, to)
	if o.Key != "" || sendsToUnlisted { // a vendor would give the key's profile the test address
		return control.Refusef(control.CodeInvalid, "a test on channel %s is an invented entry, and goes only to the test_addresses that an administrator has listed: %q", cfg.Channel, listed)
	}
	value, usable := cfg.Policy.Usable(to)
	switch {
	case !usable && !o.DryRun:
		return control.Refusef(control.CodeInvalid, "the test is skipped as %s: %q is no complete %s; %s", SkipBadAddress, to, cfg.Policy.Kind, badAddressRemedy)
	case !usable && cfg.Policy.Kind == preset.PhoneNumber, len(listed) == 0 && cfg.Policy.Address.Field == klaviyo.PhoneField:
		value = sampleNumber
	}
	o.Attributes = preset.WithAddress(o.Attributes, value)
	return nil
}

// Preview returns the request that a destination, which need not be stored, would send for a real entry. With
// SendTo it sends a test.
func (s *Service) Preview(ctx context.Context, actor control.Actor, cfg preset.Config, o TestOptions) (*TestResult, error) {
	d, err := s.draft(ctx, cfg)
	if err != nil {
		return nil, err
	}
	data, attributes := inventAddresses(&d.Destination)
	if o.Key == "" && len(o.Data) == 0 {
		o.Data = data
	}
	if o.Key == "" && o.Attributes == nil {
		o.Attributes = attributes
	}
	o.DryRun = o.SendTo == ""
	o.asDelivered = o.DryRun
	return s.test(ctx, actor, d, o)
}

// draft joins a destination that is not stored with its channel, if it has one.
func (s *Service) draft(ctx context.Context, cfg preset.Config) (*stored, error) {
	channel, err := s.channelOf(ctx, cfg.Channel)
	if err != nil {
		return nil, err
	}
	if cfg.Channel != "" {
		if cfg, err = catalog.OnChannel(cfg, channel.Spec); err != nil {
			return nil, control.Refusef(control.CodeInvalid, "destination %s: %v", cfg.Name, err)
		}
	}
	d := &stored{Config: Config{Destination: cfg}}
	return d, s.followLevel(ctx, d)
}

// inventAddresses returns carried data and attributes with a placeholder for each address that an entry needs, or nil.
func inventAddresses(cfg *preset.Config) (json.RawMessage, usher.Values) {
	encoder, err := catalog.Encoder(*cfg)
	if err != nil || !encoder.NeedsAddress() {
		return nil, nil
	}
	data, attributes := map[string]string{}, usher.Values{}
	for _, address := range encoder.Addresses() {
		for _, read := range address.Reads {
			data[read.Name] = "ADDRESS"
		}
		for _, read := range address.Attributes {
			attributes[read.Name] = "ADDRESS"
		}
	}
	text, _ := json.Marshal(data) // text always encodes
	return text, attributes
}

func (s *Service) encodeSample(ctx context.Context, cfg *preset.Config, o *TestOptions) (*TestResult, []preset.Item, error) {
	encoder, err := catalog.Encoder(*cfg)
	if err != nil {
		return nil, nil, control.Refusef(control.CodeInvalid, "destination %s: %v", cfg.Name, err)
	}
	key := cmp.Or(string(cfg.Audience), o.Audience)
	if o.Audience != "" && o.Audience != key {
		return nil, nil, control.Refusef(control.CodeInvalid, "destination %s sends only the audience %s", cfg.Name, key)
	}
	result := new(TestResult)
	var item preset.Item
	if o.Key != "" {
		item, err = s.encodeLatest(ctx, cfg, encoder, key, o)
	} else {
		item, result.Examples, err = s.encodeInvented(ctx, encoder, cmp.Or(key, "example"), o)
	}
	if err != nil {
		return nil, nil, err
	}
	batch := item.Split()[:1]
	result.Request = encoder.Preview(batch)
	return result, batch, nil
}

func (s *Service) encodeInvented(ctx context.Context, encoder *outbound.Encoder, key string, o *TestOptions) (preset.Item, *example.Values, error) {
	invented, err := s.invent(ctx, encoder, usher.AudienceKey(key), o)
	if err != nil {
		return preset.Item{}, nil, err
	}
	encode := encoder.EncodeTrial
	if o.asDelivered {
		encode = encoder.EncodeFor
	}
	item, err := encode(invented.entry.ID(), invented.entry, invented.attributes)
	switch {
	case errors.Is(err, preset.ErrNoAddress):
		err = control.Refusef(control.CodeInvalid, "%v (a test has no example for an address: give your own)", err)
	case err != nil:
		err = control.Refusef(control.CodeInvalid, "%v (a test has examples for the values that it is not given)", err)
	}
	return item, invented.examples, err
}

func (s *Service) encodeLatest(ctx context.Context, cfg *preset.Config, encoder *outbound.Encoder, key string, o *TestOptions) (item preset.Item, err error) {
	if len(o.Data)+len(o.Attributes) > 0 {
		return item, control.Refusef(control.CodeInvalid, "give a key or data, not both: a user's transition has its own data")
	}
	t, err := s.latest(ctx, key, o.Key)
	if err != nil {
		return item, err
	}
	attributes, err := s.addressSample(ctx, cfg, encoder, t)
	if err != nil {
		return item, err
	}
	if item, err = encoder.EncodeFor(t.ID(), t, attributes); err != nil {
		return item, control.Refusef(control.CodeInvalid, "%v", err)
	}
	return item, nil
}

// addressSample addresses a stored transition as a trigger would, and returns the recipient's attributes.
// A test must not reach a person without their consent either.
func (s *Service) addressSample(ctx context.Context, cfg *preset.Config, encoder *outbound.Encoder, t *usher.Transition) (usher.Values, error) {
	request, needed := recipientRequest(cfg, encoder.ReadsAttributes(), &summary{Key: t.Key, Scope: t.Scope, UserID: t.UserID, AnonymousID: t.AnonymousID})
	if !needed {
		return nil, nil
	}
	to, err := askRecipient(ctx, s.conn.NATS(), request)
	switch {
	case err != nil:
		return nil, err
	case to.Behind:
		return nil, control.Refusef(control.CodeConflict, "the recipient's partition has not caught up with its log: retry")
	case to.Skip != "":
		return nil, control.Refusef(control.CodeInvalid, "destination %s skips this transition with the reason %s", cfg.Name, to.Skip)
	}
	return to.Attributes, to.address(t)
}

func (s *Service) sendTest(ctx context.Context, cfg *preset.Config, batch []preset.Item) (*TestResponse, error) {
	sender, err := s.open(*cfg)
	if err != nil {
		return nil, control.Refusef(control.CodeInvalid, "destination %s cannot run on this node: %v", cfg.Name, err)
	}
	var result preset.Result
	var body string
	switch sender := sender.(type) {
	case *outbound.Sender:
		defer sender.Close()
		result, body = sender.Test(ctx, batch)
	case *workers.Sender:
		defer s.borrowWorkers(ctx, cfg)()
		result = sender.Test(ctx, batch)
	default:
		result = sender.Write(ctx, batch)
	}
	if refused := result.Failed[0]; refused != nil {
		result.Outcome, result.Err = preset.Rejected, refused
	}
	response := &TestResponse{Outcome: result.Outcome, Status: result.Status, Body: body}
	if result.Err != nil {
		response.Error = result.Err.Error()
	}
	return response, nil
}

// latest returns a user's latest transition of an audience, or of any.
func (s *Service) latest(ctx context.Context, audience, key string) (*usher.Transition, error) {
	token, err := subject.Encode(key)
	if err != nil {
		return nil, control.Refusef(control.CodeInvalid, "key: %v", err)
	}
	last, err := streamReader(s.conn.NATS())(ctx, query{Last: subject.Transition(cmp.Or(audience, "*"), token)})
	if err != nil {
		return nil, err
	}
	if last == nil {
		return nil, control.Refusef(control.CodeNotFound, "this user has no transition of %s", cmp.Or(audience, "any audience"))
	}
	t := new(usher.Transition)
	return t, json.Unmarshal(last.data, t)
}
