package control

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/usher-audiences/usher/internal/control/secret"
)

const kindSecret = "secret"

// Secret describes a stored secret, without its value.
type Secret struct {
	secret.Info
	UsedBy []string `json:"usedBy" nullable:"false" doc:"The resources that refer to it, as KIND/NAME."`
}

// Secrets returns the stored secrets by name.
func (s *Service) Secrets(ctx context.Context) ([]Secret, error) {
	infos, err := secret.NewStore(s.conn, secret.Keys{}).List(ctx)
	if err != nil {
		return nil, err
	}
	resources, err := s.AllResources(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]Secret, len(infos))
	for i := range infos {
		all[i] = Secret{infos[i], []string{}}
		for _, r := range resources {
			if bytes.Contains(r.Spec, []byte(secret.Reference(all[i].Name))) {
				all[i].UsedBy = append(all[i].UsedBy, r.Kind+"/"+r.Name)
			}
		}
	}
	return all, nil
}

// PutSecret stores a secret in a node's store, or replaces its value and hosts. It completes info.
func (s *Service) PutSecret(ctx context.Context, actor Actor, store *secret.Store, info *secret.Info, value string) error {
	switch {
	case !secret.ValidName(info.Name): // not quoted: it may be the value, given by mistake
		return Refusef(CodeInvalid, "a secret's name has 1 to 64 letters, digits, dashes and underscores, and starts with a letter or digit")
	case value == "" || len(value) > secret.ValueMax:
		return Refusef(CodeInvalid, "a secret's value has 1 to %d bytes", secret.ValueMax)
	case len(info.Hosts) == 0 || len(info.Hosts) > secret.HostsMax:
		return Refusef(CodeInvalid, "a secret needs 1 to %d hosts that may receive it", secret.HostsMax)
	}
	info.Updated, info.By = time.Now().UTC().Truncate(time.Millisecond), actor.Name
	entry := oneItem("secrets.set", Item{Kind: kindSecret, Name: info.Name, Change: Added}, "for "+strings.Join(info.Hosts, ", "))
	return s.Audited(ctx, actor, entry, func() error {
		err := store.Put(context.WithoutCancel(ctx), info, value, func(stored []secret.Info) error {
			i := slices.IndexFunc(stored, func(old secret.Info) bool { return old.Name == info.Name })
			switch {
			case i < 0 && len(stored) >= secret.CountMax:
				return Refusef(CodeLimit, "at most %d secrets can be stored: delete unused ones", secret.CountMax)
			case i < 0:
			case (stored[i].Type == secret.TypeDestination) != (info.Type == secret.TypeDestination):
				return Refusef(CodeExists, "secret %s has the type %s: choose another name, or delete it first", info.Name, stored[i].Type)
			default:
				entry.Items[0].Change = Changed
			}
			return nil
		})
		if errors.Is(err, secret.ErrKey) {
			return Refusef(CodeInvalid, "%w", err)
		}
		return err
	})
}

// DeleteSecret deletes a secret that no resource of [Config.Kinds] refers to.
func (s *Service) DeleteSecret(ctx context.Context, actor Actor, name string) error {
	all, err := s.Secrets(ctx)
	if err != nil {
		return err
	}
	switch i := slices.IndexFunc(all, func(stored Secret) bool { return stored.Name == name }); {
	case i < 0:
		return Refusef(CodeNotFound, "no such secret: %q", name)
	case len(all[i].UsedBy) > 0:
		return Refusef(CodeInUse, "secret %s is used by %s: edit or delete that first, or replace the secret's value", name, strings.Join(all[i].UsedBy, ", "))
	}
	return s.Audited(ctx, actor, oneItem("secrets.delete", Item{Kind: kindSecret, Name: name, Change: Removed}, ""), func() error {
		return secret.NewStore(s.conn, secret.Keys{}).Delete(context.WithoutCancel(ctx), name)
	})
}
