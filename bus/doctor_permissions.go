package bus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
)

// separateAccounts is the remedy for clients that share the nodes' account.
const separateAccounts = "only nodes may use Usher's NATS account: give other clients their own accounts, as in deploy/nats/users.conf (docs/security.md)"

// sharing finds clients in the nodes' account, which could write to every stream.
func (e *examination) sharing() {
	if e.asNode {
		e.uncheckedAsNode()
		return
	}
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

// uncheckedAsNode lists the checks that a node's credentials do not permit.
func (e *examination) uncheckedAsNode() {
	unchecked := "other clients in the nodes' account; whether messages with an unencoded key are rejected"
	if len(e.statistics) == 0 {
		unchecked = "the servers' routes and storage limits; the other servers' versions and clocks; " + unchecked
	}
	e.add(Note, checkPermissions, "credentials", "not checked, because these are a node's credentials: "+unchecked,
		"to check those too, run `usher doctor` with the operator's credentials")
}

// codeStreamMismatch is JetStream's code for a request that names one stream in its subject and another in
// its body.
const codeStreamMismatch = 10056

// canCreateConsumers reports whether JetStream itself answers a consumer request. The probe is invalid, so it
// creates nothing. A node's proxy for other accounts refuses it with another code.
func (e *examination) canCreateConsumers() bool {
	_, err := jsclient.ReadAck(e.request(&nats.Msg{
		Subject: jsclient.APIConsumerCreate + subject.StreamTransitions + "." + probeStream,
		Data:    []byte(`{"stream_name": "` + probeStream + `", "config": {"deliver_subject": "` + probeStream + `"}}`),
	}))
	return jsclient.IsCode(err, codeStreamMismatch)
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

const checkAuth = "auth"

// authMode advises installations in legacy mode to switch.
func (e *examination) authMode(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, examineMax)
	defer cancel()
	strict := false
	var denial error
	conn, err := Connect(ctx, e.cfg)
	if err == nil {
		defer conn.Close()
		strict, err = conn.StrictAuth(ctx)
		denial = conn.nc.LastError()
	}
	switch {
	case err != nil:
		e.add(Note, checkAuth, "", "cannot read the authentication mode: "+err.Error(), natsconf.ReadRemedy(err, denial))
	case strict:
		e.add(Fine, checkAuth, "", "strict mode: once an account or token exists, reading data over HTTP needs a credential", "")
	default:
		e.add(Warning, checkAuth, "", "legacy mode: direct HTTP look-ups need no credential, except on nodes with --require-auth",
			"give each service a token (`usher tokens create NAME`), then run `usher auth mode strict`")
	}
}

// natsFiles reports a server that runs an older revision of deploy/nats.
func (e *examination) natsFiles(ctx context.Context, nc *nats.Conn) {
	switch err := natsconf.Check(ctx, nc); {
	case errors.Is(err, natsconf.ErrOutdated):
		e.add(Warning, checkPermissions, nc.ConnectedServerName(),
			err.Error()+": features that use newer subjects, such as attributes and export, are refused", natsconf.Remedy())
	case err != nil:
		e.add(Note, checkReach, nc.ConnectedServerName(), err.Error(), natsconf.ReadRemedy(err))
	}
}

// access checks whether the credentials permit more than they should.
func (e *examination) access() {
	if !e.nc.AuthRequired() {
		e.add(Note, checkPermissions, "", "the server does not require authentication", "configure accounts and users before exposing it to other machines; see deploy/nats")
		return
	}
	e.sharing()
	var sub *nats.Subscription
	err := e.checkPermitted(func() (err error) {
		sub, err = e.nc.SubscribeSync(subject.TransitionsAll)
		return err
	})
	_ = sub.Unsubscribe() // it fails only without a subscription or a connection
	if errors.Is(err, nats.ErrPermissionViolation) {
		e.add(Fine, checkPermissions, subject.TransitionsAll, "these credentials cannot subscribe to it, as intended", "")
		return
	}
	if err != nil {
		e.add(Note, checkReach, e.nc.ConnectedServerName(), "the server did not confirm a subscription: "+err.Error(), natsconf.ReadRemedy(err))
		return
	}
	e.add(Warning, checkPermissions, subject.TransitionsAll, "these credentials can subscribe to it, and would see transitions that the stream then refuses",
		"allow subscribers "+subject.AudiencesAll+" instead, as in deploy/nats/users.conf")
}
