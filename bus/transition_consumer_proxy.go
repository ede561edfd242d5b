package bus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// Permission to create consumers amounts to write access: a push consumer delivers to any subject, including
// one that a stream stores or that deletes a stream. So a node creates consumers for the other accounts, and
// allows only pull consumers. Clients do not notice, because their account maps JetStream's API subjects to
// this proxy (deploy/nats/users.conf).

// ownerKey is the metadata key for the user who owns a consumer. No other user can change or delete it.
const ownerKey = "usher_owner"

// allowedSettings lists the consumer settings that other accounts may choose. None of them sets a delivery
// subject.
func allowedSettings() []string {
	return []string{
		"name", "durable_name", "description", "metadata",
		"deliver_policy", "opt_start_seq", "opt_start_time", "filter_subject", "filter_subjects", "replay_policy", "headers_only",
		"ack_policy", "ack_wait", "max_deliver", "backoff", "max_ack_pending",
		"max_waiting", "max_batch", "max_expires", "max_bytes", "inactive_threshold", "num_replicas", "mem_storage",
		"priority_policy", "priority_groups", "priority_timeout",
	}
}

// consumerRequest is JetStream's request to create or update a consumer.
type consumerRequest struct {
	Stream string                     `json:"stream_name"`
	Config map[string]json.RawMessage `json:"config"`
	Action string                     `json:"action,omitempty"`
}

// The actions of a consumerRequest. An empty action allows both.
const (
	actionCreate = "create"
	actionUpdate = "update"
)

// codeBadSetting is JetStream's code for invalid consumer settings.
const codeBadSetting = 10012

// codeConsumerExists is JetStream's error code for a consumer that exists with other settings.
const codeConsumerExists = 10148

// consumerProxy serves the consumer requests of other accounts.
type consumerProxy struct{ conn *Conn }

// proxyWorkers is how many consumer requests are served concurrently.
const proxyWorkers = 8

// OfferConsumers creates and deletes consumers on behalf of other accounts, until the connection is closed.
// Any number of nodes may do so at once.
func (c *Conn) OfferConsumers() error {
	o := &consumerProxy{conn: c}
	for range proxyWorkers { // each subscription has its own goroutine
		if _, err := c.nc.QueueSubscribe(subject.ConsumersAll, subject.Queue, o.serve); err != nil {
			return fmt.Errorf("offer consumers: %w", err)
		}
	}
	return nil
}

// proxyTimeout bounds the wait for JetStream.
const proxyTimeout = 5 * time.Second

func (o *consumerProxy) serve(m *nats.Msg) {
	ctx, cancel := context.WithTimeout(context.Background(), proxyTimeout)
	defer cancel()
	response, err := o.do(ctx, m)
	if refused, ok := errors.AsType[*jsclient.APIError](err); ok {
		response, err = json.Marshal(map[string]any{"error": refused})
	}
	if err == nil {
		err = Answer(m, &nats.Msg{Data: response})
	}
	if err != nil { // the client will retry
		o.conn.log.Warn("consumer request failed", "subject", m.Subject, "err", err)
	}
}

// do returns JetStream's response, or a refusal.
func (o *consumerProxy) do(ctx context.Context, m *nats.Msg) (json.RawMessage, error) {
	verb, stream, name, ok := subject.ParseConsumer(m.Subject)
	owner, err := requester(m)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, &jsclient.APIError{Code: 400, ErrCode: codeBadSetting, Description: "the consumer needs a name"}
	case verb == subject.ConsumerCreate:
		return o.create(ctx, m, stream, name, owner)
	case verb == subject.ConsumerDelete:
		if err := o.checkOwner(ctx, stream, name, owner); err != nil {
			return nil, err
		}
		return o.call(ctx, jsclient.APIConsumerDelete+stream+"."+name, nil)
	default:
		return nil, &jsclient.APIError{Code: 400, ErrCode: codeBadSetting, Description: "this subject only creates and deletes consumers"}
	}
}

// create creates a consumer, or updates one that the requester owns.
func (o *consumerProxy) create(ctx context.Context, m *nats.Msg, stream, name, owner string) (json.RawMessage, error) {
	request, err := readConsumerRequest(m.Data, owner)
	if err != nil {
		return nil, err
	}
	api := jsclient.APIConsumerCreate + strings.TrimPrefix(m.Subject, subject.ConsumerCreatePrefix) // with the filter, if there is one
	if wanted := request.Action; wanted != actionUpdate {
		request.Action = actionCreate
		response, err := o.call(ctx, api, request)
		if wanted == actionCreate || !jsclient.IsCode(err, codeConsumerExists) {
			return response, err
		}
	}
	if err := o.checkOwner(ctx, stream, name, owner); err != nil {
		return nil, err
	}
	request.Action = actionUpdate
	return o.call(ctx, api, request)
}

// readConsumerRequest refuses settings that are not allowed, and records the owner.
func readConsumerRequest(data []byte, owner string) (*consumerRequest, error) {
	var r consumerRequest
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, &jsclient.APIError{Code: 400, ErrCode: codeBadSetting, Description: "invalid request: " + err.Error()}
	}
	for setting, value := range r.Config {
		switch {
		case slices.Contains(allowedSettings(), setting):
		case isUnset(value):
			delete(r.Config, setting)
		default:
			return nil, &jsclient.APIError{
				Code: 400, ErrCode: codeBadSetting,
				Description: fmt.Sprintf("%s is not allowed for other accounts: use a pull consumer without it", setting),
			}
		}
	}
	metadata := make(map[string]string)
	if given, ok := r.Config["metadata"]; ok && !isUnset(given) {
		if err := json.Unmarshal(given, &metadata); err != nil {
			return nil, &jsclient.APIError{Code: 400, ErrCode: codeBadSetting, Description: "metadata: " + err.Error()}
		}
	}
	metadata[ownerKey] = owner
	if r.Config == nil {
		r.Config = make(map[string]json.RawMessage)
	}
	var err error
	r.Config["metadata"], err = json.Marshal(metadata)
	return &r, err
}

// isUnset reports whether a setting has its zero value. Some clients send such
// settings instead of omitting them: the NATS CLI sends a zero pause_until.
func isUnset(value json.RawMessage) bool {
	return slices.Contains([]string{`null`, `false`, `0`, `""`, `[]`, `{}`, `"0001-01-01T00:00:00Z"`}, string(value))
}

// checkOwner refuses a user who does not own the consumer. A consumer without a recorded owner is open to any
// user who knows its name.
func (o *consumerProxy) checkOwner(ctx context.Context, stream, name, owner string) error {
	var info struct {
		Config struct {
			Metadata map[string]string `json:"metadata"`
		} `json:"config"`
	}
	if err := o.conn.client.API.Call(ctx, jsclient.APIConsumerInfo+stream+"."+name, nil, &info); err != nil {
		return err
	}
	if of := info.Config.Metadata[ownerKey]; of != "" && of != owner {
		return &jsclient.APIError{Code: 403, ErrCode: codeConsumerExists, Description: fmt.Sprintf("consumer %s of %s belongs to another user", name, stream)}
	}
	return nil
}

func (o *consumerProxy) call(ctx context.Context, subj string, body any) (json.RawMessage, error) {
	var response json.RawMessage
	err := o.conn.client.API.Call(ctx, subj, body, &response)
	return response, err
}

// requester returns the account and user that the server attached to a request. It is empty for a request
// from this account.
func requester(m *nats.Msg) (string, error) {
	text := m.Header.Get("Nats-Request-Info")
	if text == "" {
		return "", nil
	}
	var info struct {
		Account string `json:"acc"`
		User    string `json:"user"`
	}
	if err := json.Unmarshal([]byte(text), &info); err != nil {
		return "", fmt.Errorf("identify the caller: %w", err)
	}
	return info.Account + " " + info.User, nil
}
