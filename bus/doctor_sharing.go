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

// separate is what to do about those who share the nodes' account.
const separate = "only nodes may use Usher's NATS account: give other clients their own accounts, as in deploy/nats/users.conf (docs/security.md)"

// sharing finds who could write where only nodes may, because they are in one
// account with them.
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

// codeStreamMismatch is JetStream's for a request that names one stream in its
// subject and another in its body.
const codeStreamMismatch = 10056

// makesConsumers reports whether JetStream itself answers a request for a
// consumer. It is one that cannot be made. A node, which answers it for those
// in other accounts, refuses it for another reason.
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

// strangers names the users, with their connections' names, that are connected
// to the nodes' account and are no nodes. There are none if nobody may know.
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
