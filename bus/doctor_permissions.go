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
const separateAccounts = "only nodes may use Usher's NATS account: give other clients their own accounts, as in deploy/nats/users.conf (docs/security.md)"

// sharing finds clients in the nodes' account, which could write to every stream.
func (e *examination) sharing() {
	if e.canCreateConsumers() {
		e.add(Warning, checkPermissions, "consumers", "these credentials can create a push consumer to any subject, and so write to every stream", separateAccounts)
		return
	}
	users := e.otherClients()
	if len(users) > 0 {
		e.add(Warning, checkPermissions, "accounts", "other clients are connected to the nodes' account: "+strings.Join(users, ", ")+"; each of them can write to every stream", separateAccounts)
		return
	}
	e.add(Fine, checkPermissions, "accounts", "these credentials are isolated from the nodes' account", "")
}

// codeStreamMismatch is JetStream's code for a request that names one stream in its subject and another in
// its body.
const codeStreamMismatch = 10056

// canCreateConsumers reports whether JetStream itself answers a consumer request. The probe is invalid, so it
// creates nothing. A node's proxy for other accounts refuses it with another code.
func (e *examination) canCreateConsumers() bool {
	response, err := e.request(&nats.Msg{
		Subject: apiConsumerCreate + subject.StreamTransitions + "." + probeStream,
		Data:    []byte(`{"stream_name": "` + probeStream + `", "config": {"deliver_subject": "` + probeStream + `"}}`),
	})
	if err != nil {
		return false
	}
	var r struct {
		Error *apiError `json:"error"`
	}
	return json.Unmarshal(response.Data, &r) == nil && r.Error != nil && r.Error.ErrCode == codeStreamMismatch
}

// otherClients returns the user and connection names of the clients, other than nodes, in the nodes' account.
// It returns none without permission to list connections.
func (e *examination) otherClients() []string {
	found := make(map[string]bool)
	for _, response := range e.requestAll(subject.Connections, []byte(`{"auth": true, "limit": 10000}`)) {
		var report struct {
			Data struct {
				Connections []struct {
					Name string `json:"name"`
					User string `json:"authorized_user"`
				} `json:"connections"`
			} `json:"data"`
		}
		if json.Unmarshal(response.Data, &report) != nil {
			continue
		}
		for _, c := range report.Data.Connections {
			if c.Name != NodeName {
				found[fmt.Sprintf("%s (%q)", c.User, c.Name)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}
