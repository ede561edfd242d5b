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

	"github.com/usher-audiences/usher/bus/subject"
)

// Whoever may make consumers may write: a push consumer delivers to any
// subject, also to one that a stream stores or that deletes one. So those in
// other accounts have them made by a node, which makes what they ask for as
// long as it delivers only to those who ask it. They do not notice: their
// account leads JetStream's own subjects here (deploy/nats/users.conf).

// ownerKey names, in a consumer's metadata, the user that it belongs to. Nobody
// else's request changes or deletes it.
const ownerKey = "usher_owner"

// offeredSettings are those of a consumer that others may choose. All that
// says where it delivers is missing.
func offeredSettings() []string {
	return []string{
		"name", "durable_name", "description", "metadata",
		"deliver_policy", "opt_start_seq", "opt_start_time", "filter_subject", "filter_subjects", "replay_policy", "headers_only",
		"ack_policy", "ack_wait", "max_deliver", "backoff", "max_ack_pending",
		"max_waiting", "max_batch", "max_expires", "max_bytes", "inactive_threshold", "num_replicas", "mem_storage",
		"priority_policy", "priority_groups", "priority_timeout",
	}
}

// consumerRequest is JetStream's request to make a consumer.
type consumerRequest struct {
	Stream string                     `json:"stream_name"`
	Config map[string]json.RawMessage `json:"config"`
	Action string                     `json:"action,omitempty"`
}

// The actions of such a request. None is either.
const (
	actionCreate = "create"
	actionUpdate = "update"
)

// refusedSetting is JetStream's code for a consumer whose settings it refuses.
const refusedSetting = 10012

// offering answers requests for consumers.
type offering struct{ conn *Conn }

// offersMax is how many requests for consumers are answered at a time.
const offersMax = 8

// OfferConsumers makes and deletes consumers for those who must not do it
// themselves, until the connection is closed. Any number of nodes may do it at
// once.
func (c *Conn) OfferConsumers() error {
	o := &offering{conn: c}
	for range offersMax { // each has a goroutine of its own
		if _, err := c.nc.QueueSubscribe(subject.ConsumersAll, subject.Queue, o.answer); err != nil {
			return fmt.Errorf("offer consumers: %w", err)
		}
	}
	return nil
}

// offerMax bounds the wait for JetStream.
const offerMax = 5 * time.Second

func (o *offering) answer(m *nats.Msg) {
	ctx, cancel := context.WithTimeout(context.Background(), offerMax)
	defer cancel()
	answer, err := o.do(ctx, m)
	var refused *apiError
	if errors.As(err, &refused) {
		answer, err = json.Marshal(map[string]any{"error": refused})
	}
	if err == nil {
		err = Answer(m, &nats.Msg{Data: answer})
	}
	if err != nil { // who asked will ask again
		o.conn.log.Warn("consumer request failed", "subject", m.Subject, "err", err)
	}
}

// do returns JetStream's answer, or a refusal.
func (o *offering) do(ctx context.Context, m *nats.Msg) (json.RawMessage, error) {
	verb, stream, name, ok := subject.ParseConsumer(m.Subject)
	owner, err := requester(m)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, &apiError{Code: 400, ErrCode: refusedSetting, Description: "the consumer needs a name"}
	case verb == subject.ConsumerCreate:
		return o.create(ctx, m, stream, name, owner)
	case verb == subject.ConsumerDelete:
		if err := o.belongs(ctx, stream, name, owner); err != nil {
			return nil, err
		}
		return o.call(ctx, apiConsumerDelete+stream+"."+name, nil)
	default:
		return nil, &apiError{Code: 400, ErrCode: refusedSetting, Description: "this subject only creates and deletes consumers"}
	}
}

// create makes a consumer, or changes one that belongs to who asks.
func (o *offering) create(ctx context.Context, m *nats.Msg, stream, name, owner string) (json.RawMessage, error) {
	request, err := readConsumerRequest(m.Data, owner)
	if err != nil {
		return nil, err
	}
	api := apiConsumerCreate + strings.TrimPrefix(m.Subject, subject.ConsumerCreatePrefix) // with the filter, if there is one
	if wanted := request.Action; wanted != actionUpdate {
		request.Action = actionCreate
		answer, err := o.call(ctx, api, request)
		if wanted == actionCreate || !isCode(err, codeConsumerExists) {
			return answer, err
		}
	}
	if err := o.belongs(ctx, stream, name, owner); err != nil {
		return nil, err
	}
	request.Action = actionUpdate
	return o.call(ctx, api, request)
}

// readConsumerRequest refuses what is not offered, and notes the owner.
func readConsumerRequest(data []byte, owner string) (*consumerRequest, error) {
	var r consumerRequest
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, &apiError{Code: 400, ErrCode: refusedSetting, Description: "invalid request: " + err.Error()}
	}
	for setting, value := range r.Config {
		switch {
		case slices.Contains(offeredSettings(), setting):
		case isUnset(value):
			delete(r.Config, setting)
		default:
			return nil, &apiError{
				Code: 400, ErrCode: refusedSetting,
				Description: fmt.Sprintf("%s is not allowed for other accounts: use a pull consumer without it", setting),
			}
		}
	}
	metadata := make(map[string]string)
	if given, ok := r.Config["metadata"]; ok && !isUnset(given) {
		if err := json.Unmarshal(given, &metadata); err != nil {
			return nil, &apiError{Code: 400, ErrCode: refusedSetting, Description: "metadata: " + err.Error()}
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

// belongs refuses who is not the owner of a consumer. One that no node has made
// for somebody belongs to whoever knows its name.
func (o *offering) belongs(ctx context.Context, stream, name, owner string) error {
	var info struct {
		Config struct {
			Metadata map[string]string `json:"metadata"`
		} `json:"config"`
	}
	if err := o.conn.call(ctx, &o.conn.gates.api, apiConsumerInfo+stream+"."+name, nil, &info); err != nil {
		return err
	}
	if of := info.Config.Metadata[ownerKey]; of != "" && of != owner {
		return &apiError{Code: 403, ErrCode: codeConsumerExists, Description: fmt.Sprintf("consumer %s of %s belongs to another user", name, stream)}
	}
	return nil
}

func (o *offering) call(ctx context.Context, subj string, body any) (json.RawMessage, error) {
	var answer json.RawMessage
	err := o.conn.call(ctx, &o.conn.gates.api, subj, body, &answer)
	return answer, err
}

// requester names who asks, as the server tells it: account and user. It is
// empty for a request from this account.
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
