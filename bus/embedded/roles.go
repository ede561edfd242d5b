package embedded

import (
	"cmp"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/usher-audiences/usher/deploy"
)

// The users of deploy/nats that this server has.
const (
	nodeUser       = "usher"
	operatorUser   = "operator"
	producerUser   = "producer"
	subscriberUser = "subscriber"
	gatewayUser    = "gateway"
)

// roles authenticates clients as the users of deploy/nats, in their accounts.
type roles struct {
	configured []*server.User
	users      map[string]*server.User // by name; filled by admit
	operator   *server.User
	token      string // authenticates as the operator; empty for none
}

// Check authenticates a client.
func (r *roles) Check(c server.ClientAuthentication) bool {
	presented := c.GetOpts()
	user := r.users[presented.Username]
	if r.token != "" && equal(presented.Token, r.token) {
		user = r.operator
	} else if user == nil || !equal(presented.Password, user.Password) {
		return false
	}
	c.RegisterUser(user)
	return true
}

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// addAccounts gives the server the accounts and users of deploy/nats. The nodes use the global account, so
// that the streams are in the same account with and without roles.
func (c *Config) addAccounts(opts *server.Options) error {
	var text strings.Builder
	for _, role := range []string{"NODE", "SYSTEM", "OPERATOR", "PRODUCER", "SUBSCRIBER", "GATEWAY"} {
		fmt.Fprintf(&text, "USHER_%s_PASSWORD: %q\n", role, rand.Text()) // unusable unless admit replaces it
	}
	fmt.Fprintf(&text, "system_account: SYS\naccounts {\nSYS {\n%s}\nUSHER {\njetstream: enabled\n%s}\n%s}\n", deploy.System, deploy.Nodes, deploy.Users)
	var parsed server.Options
	if err := parsed.ProcessConfigString(strings.ReplaceAll(text.String(), "ACCOUNT.USHER.", "ACCOUNT."+server.DEFAULT_GLOBAL_ACCOUNT+".")); err != nil {
		return fmt.Errorf("accounts: %w", err)
	}
	for _, a := range parsed.Accounts {
		if a.Name == "USHER" {
			a.Name = server.DEFAULT_GLOBAL_ACCOUNT
		}
	}
	opts.Accounts, opts.SystemAccount = parsed.Accounts, parsed.SystemAccount
	opts.Username = ""
	opts.Password = ""
	opts.Authorization = ""
	opts.CustomClientAuthentication = &roles{configured: parsed.Users, users: make(map[string]*server.User), token: c.Token}
	return nil
}

// admit registers the users, with their configured passwords and the running server's accounts.
func (r *roles) admit(s *server.Server, c *Config) error {
	passwords := map[string]string{
		operatorUser: c.Password, producerUser: c.ProducerPassword, subscriberUser: c.SubscriberPassword, gatewayUser: c.GatewayPassword,
	}
	for _, u := range r.configured {
		account, err := s.LookupAccount(u.Account.Name)
		if err != nil {
			return fmt.Errorf("account %s: %w", u.Account.Name, err)
		}
		u.Account = account
		if given := passwords[u.Username]; given != "" {
			u.Password = given
		}
		if u.Username == operatorUser {
			r.operator = u
			u.Username = cmp.Or(c.User, operatorUser)
		}
		if r.users[u.Username] != nil {
			return fmt.Errorf("user %q: the name is reserved for another role", u.Username)
		}
		r.users[u.Username] = u
	}
	return nil
}
