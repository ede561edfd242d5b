package bus

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
)

// separateAccounts is the remedy for clients that share the nodes' account.
const separate = "only nodes may use Usher's NATS account: give other clients their own accounts, as in deploy/nats/users.conf (docs/security.md)"

// sharing finds clients in the nodes' account, which could write to every stream.
func (e *examination) sharing() {
	if e.makesConsumers() {
		e.add(Warning, checkPermissions, "consumers", "these credentials can create a push consumer to any subject, and so write to every stream", separate)
		return
	}
	users := e.strangers()
	if len(users) > 0 {
		e.add(Warning, checkPermissions, "accounts", "other clients are connected to the nodes' account: "+strings.Join(users, ", ")+"; each of them can write to every stream", separate)
		return
	}
	e.add(Fine, checkPermissions, "accounts", "these credentials are isolated from the nodes' account", "")
}

// codeStreamMismatch is JetStream's code for a request that names one stream in its subject and another in
// its body.
const codeStreamMismatch = 10056

// canCreateConsumers reports whether JetStream itself answers a consumer request. The probe is invalid, so it
// creates nothing. A node's proxy for other accounts refuses it with another code.
func (e *examination) makesConsumers() bool {
	answer, err := e.ask(&nats.Msg{
		Subject: apiConsumerCreate + subject.StreamTransitions + "." + probeStream,
		Data:    []byte(`{"stream_name": "` + probeStream + `", "config": {"deliver_subject": "` + probeStream + `"}}`),
	})
	if err != nil {
		return false
	}
	var r struct {
		Error *apiError `json:"error"`
	}
	return json.Unmarshal(answer.Data, &r) == nil && r.Error != nil && r.Error.ErrCode == codeStreamMismatch
}

// otherClients returns the user and connection names of the clients, other than nodes, in the nodes' account.
// It returns none without permission to list connections.
func (e *examination) strangers() []string {
	found := make(map[string]bool)
	for _, answer := range e.askAll(subject.Connections, []byte(`{"auth": true, "limit": 10000}`)) {
		var told struct {
			Data struct {
				Connections []struct {
					Name string `json:"name"`
					User string `json:"authorized_user"`
				} `json:"connections"`
			} `json:"data"`
		}
		if json.Unmarshal(answer.Data, &told) != nil {
			continue
		}
		for _, c := range told.Data.Connections {
			if c.Name != NodeName {
				found[fmt.Sprintf("%s (%q)", c.User, c.Name)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}
