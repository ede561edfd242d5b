package routes

import (
	"context"
	"net/http"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/api"
	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/control/auth"
)

func (r *controlRoutes) addKeys() {
	manage(r, &api.Route{
		ID: "list-keys", Method: http.MethodGet, Path: "/v1/keys", Scope: auth.Admin, Summary: "List write keys",
	}, (*call).listKeys)
	manage(r, &api.Route{
		ID: "create-key", Method: http.MethodPost, Path: "/v1/keys", Scope: auth.Admin,
		Summary: "Create a write key", Status: http.StatusCreated, Errors: []int{http.StatusConflict},
		Description: "Only this response has the key and its secret. Options that are not given have the defaults that the list of keys shows.",
	}, (*call).createKey)
	manage(r, &api.Route{
		ID: "update-key", Method: http.MethodPatch, Path: "/v1/keys/{name}", Scope: auth.Admin,
		Summary: "Change the options of a write key", Errors: []int{http.StatusNotFound},
		Description: "Options that are not given keep their values.",
	}, (*call).updateKey)
	manageRemoval(r, "revoke-key", "/v1/keys/{name}", "Revoke a write key", (*control.Service).RevokeKey)
}

// KeyOptions are the settings of a write key that can be changed. Nil means not given.
type KeyOptions struct {
	Origins          []string `json:"origins,omitempty" nullable:"false" maxItems:"1000" doc:"The pages that may use the key; none means all." example:"https://shop.example"`
	Rate             *int     `json:"rate,omitempty" minimum:"0" doc:"Events per second and gateway; 0 is unlimited."`
	ParseUserAgent   *bool    `json:"parseUserAgent,omitempty"`
	DropCrawlers     *bool    `json:"dropCrawlers,omitempty"`
	DropEchoes       *bool    `json:"dropEchoes,omitempty" doc:"Drop the calls that Usher's destinations have sent. Needs level 23."`
	CopyTimezone     *bool    `json:"copyTimezone,omitempty" doc:"Copy an identify call's context.timezone into the trait timezone. Needs level 23."`
	Background       []string `json:"background,omitempty" nullable:"false" maxItems:"1000" doc:"This server key's calls that open no session: events, identify or group. Needs level 23."`
	ServerOnly       []string `json:"serverOnly,omitempty" nullable:"false" maxItems:"1000" doc:"Track events that this public key may not send."`
	ServerOnlyTraits []string `json:"serverOnlyTraits,omitempty" nullable:"false" maxItems:"1000" doc:"Traits that this public key may not set. A final * matches any suffix."`
	Consent          []string `json:"consent,omitempty" nullable:"false" maxItems:"1000" doc:"Consent categories that each event must grant."`
	DeduplicateBy    *string  `json:"deduplicateBy,omitempty" doc:"A property. A user's events that share their name and its value count once. Empty is none." example:"order_id"`
}

func (o *KeyOptions) copyTo(key *bus.WriteKey) {
	for to, from := range map[*[]string][]string{
		&key.Origins: o.Origins, &key.ServerOnly: o.ServerOnly, &key.ServerOnlyTraits: o.ServerOnlyTraits, &key.Consent: o.Consent,
		&key.Background: o.Background,
	} {
		if from != nil {
			*to = from
		}
	}
	for to, from := range map[*bool]*bool{
		&key.ParseUserAgent: o.ParseUserAgent, &key.DropCrawlers: o.DropCrawlers,
		&key.DropEchoes: o.DropEchoes, &key.CopyTimezone: o.CopyTimezone,
	} {
		if from != nil {
			*to = *from
		}
	}
	if o.Rate != nil {
		key.Rate = *o.Rate
	}
	if o.DeduplicateBy != nil {
		key.DeduplicateBy = *o.DeduplicateBy
	}
}

// WriteKey describes a write key without its value and secret.
type WriteKey struct {
	Name    string    `json:"name"`
	Public  bool      `json:"public"`
	Created time.Time `json:"created"`
	Notes   []string  `json:"notes,omitempty" nullable:"false" doc:"Side effects of the options that this request has set."`
	KeyOptions
}

func describeKey(k *bus.WriteKey) *WriteKey {
	return &WriteKey{Name: k.Name, Public: k.Public, Created: k.Created, KeyOptions: KeyOptions{
		Origins: k.Origins, Rate: &k.Rate, ParseUserAgent: &k.ParseUserAgent, DropCrawlers: &k.DropCrawlers,
		ServerOnly: k.ServerOnly, ServerOnlyTraits: k.ServerOnlyTraits, Consent: k.Consent, DeduplicateBy: &k.DeduplicateBy,
		DropEchoes: &k.DropEchoes, CopyTimezone: &k.CopyTimezone, Background: k.Background,
	}}
}

func describeSaved(saved *control.SavedKey) *WriteKey {
	key := describeKey(saved.WriteKey)
	key.Notes = saved.Warnings
	return key
}

// DescribeKeys returns stored keys in the form that lists show, which has no secret.
func DescribeKeys(stored []bus.WriteKey) []WriteKey {
	all := make([]WriteKey, len(stored))
	for i := range stored {
		all[i] = *describeKey(&stored[i])
	}
	return all
}

type keyList struct {
	Keys     []WriteKey  `json:"keys" nullable:"false"`
	Next     string      `json:"next,omitempty"`
	Defaults keyDefaults `json:"defaults" doc:"The options of a new key, at the installation's level."`
}

type keyDefaults struct {
	Public KeyOptions `json:"public"`
	Server KeyOptions `json:"server"`
}

func (c *call) listKeys(ctx context.Context, in *Page) (*keyList, error) {
	at, err := c.Conn().Definitions().Level(ctx)
	if err != nil {
		return nil, err
	}
	defaults := keyDefaults{
		Public: describeKey(control.KeyDefaults(at, true)).KeyOptions,
		Server: describeKey(control.KeyDefaults(at, false)).KeyOptions,
	}
	stored, err := c.Conn().WriteKeys().List(ctx)
	page, next := paginate(*in, DescribeKeys(stored), func(k *WriteKey) string { return k.Name })
	return &keyList{Keys: page, Next: next, Defaults: defaults}, err
}

type createKeyRequest struct {
	Name   string `json:"name" minLength:"1" maxLength:"64"`
	Public bool   `json:"public,omitempty" doc:"The key may be embedded in web pages and apps."`
	KeyOptions
}

type createdKey struct {
	WriteKey
	Key    string `json:"key"`
	Secret string `json:"secret" doc:"Signs visitor tokens."`
}

func (c *call) createKey(ctx context.Context, in *struct{ Body createKeyRequest }) (*createdKey, error) {
	key, err := c.CreateKey(ctx, c.actor, in.Body.Name, in.Body.Public, in.Body.copyTo)
	if err != nil {
		return nil, err
	}
	return &createdKey{WriteKey: *describeSaved(key), Key: key.Value, Secret: key.Secret}, nil
}

func (c *call) updateKey(ctx context.Context, in *namedBody[KeyOptions]) (*WriteKey, error) {
	key, err := c.UpdateKey(ctx, c.actor, in.Name, in.Body.copyTo)
	if err != nil {
		return nil, err
	}
	return describeSaved(key), nil
}
