package node

import (
	"context"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/secret"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/outbound"
)

// SubjectSetSecret is where operators send a [SecretCommand]. Only nodes have the key.
const SubjectSetSecret = subject.AdminPrefix + "secrets.set"

// alarmSecretUnreadable counts the stored secrets that a node cannot decrypt. It clears with its cause.
const alarmSecretUnreadable partition.AlarmKind = "secret_unreadable"

// secretsCheckEvery is how often a node tries its key on the stored secrets.
const secretsCheckEvery = 5 * time.Second

// SecretRequest is the value of a secret, and what may use it.
type SecretRequest struct {
	Value      string   `json:"value" minLength:"1" doc:"At most 64 KB. Surrounding white space is dropped."`
	Hosts      []string `json:"hosts,omitempty" nullable:"false" doc:"The hosts to which destinations may send it: HOST, HOST:PORT or http://HOST:PORT."`
	Connection bool     `json:"connection,omitempty" doc:"The value is a database or S3 URL for syncs. It names its own host."`
}

// SecretCommand is a request on [SubjectSetSecret].
type SecretCommand struct {
	destination.Command
	SecretRequest
}

// Secrets returns the stored secrets, with this node's key.
func (n *Node) Secrets() *secret.Store { return n.secrets }

// SetSecret stores or replaces a secret. No error quotes the value.
func (n *Node) SetSecret(ctx context.Context, actor control.Actor, name string, r *SecretRequest) (*secret.Info, error) {
	info, value := &secret.Info{Name: name, Type: secret.TypeDestination}, strings.TrimSpace(strings.TrimPrefix(r.Value, "\ufeff"))
	for i, host := range r.Hosts {
		if err := outbound.CheckHost(host); err != nil {
			return nil, control.Refusef(control.CodeInvalid, "host %d: %w", i+1, err)
		}
		info.Hosts = append(info.Hosts, strings.TrimSpace(host))
	}
	if r.Connection {
		if len(r.Hosts) > 0 {
			return nil, control.Refusef(control.CodeInvalid, "a connection takes no hosts: its URL names the host")
		}
		kind, host, err := n.syncs.DescribeConnection(value)
		if err != nil {
			return nil, control.Refusef(control.CodeInvalid, "%w", err)
		}
		info.Type, info.Hosts = kind, []string{host}
	}
	return info, n.Control().PutSecret(ctx, actor, n.secrets, info, value)
}

func (n *Node) setSecretCommand() api.Query {
	return api.NewQuery(api.Spec{Subject: SubjectSetSecret, Summary: "Store or replace a secret"},
		func(ctx context.Context, c *SecretCommand) (*secret.Info, error) {
			info, err := n.SetSecret(ctx, c.Actor(), c.Name, &c.SecretRequest)
			return info, destinationError(err)
		})
}

// watchSecrets reports a missing or different key before a failover makes this node need it.
func (n *Node) watchSecrets(ctx context.Context) {
	var known map[string]error
	for {
		if problems, err := n.secrets.Problems(ctx); err == nil { // the status reports a failure of NATS
			for name, problem := range problems {
				if known[name] == nil {
					n.log.Error("this node cannot use a stored secret", "alarm", alarmSecretUnreadable, "secret", name, "err", problem)
				}
			}
			known = problems
			n.unreadable.Store(uint64(len(problems)))
		}
		if retry.Sleep(ctx, secretsCheckEvery) != nil {
			return
		}
	}
}
