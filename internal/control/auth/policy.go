package auth

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/usher-audiences/usher/bus"
)

const (
	accountKind = "account"
	// oidcKind has one record once any node has run with single sign-on.
	oidcKind = "oidc"
	// retryAfter is how long a failure to read the policy is reported without a new read.
	retryAfter = 250 * time.Millisecond
)

// Policy is the stored state that decides what callers without a credential may do.
type Policy struct {
	// Strict is the installation's mode; see [bus.Conn.StrictAuth].
	Strict bool
	// Closed says that every data route needs a credential: the installation is in strict
	// mode and has had an account, a token or single sign-on. Removing the last
	// credential does not reopen it.
	Closed bool
	// Accounts is shared between callers, who must not modify it.
	Accounts []Account

	accountsRevision uint64
}

// PolicyReader caches an installation's policy for [CacheTTL]. It is safe for
// concurrent use.
type PolicyReader struct {
	conn *bus.Conn

	mu     sync.Mutex
	policy Policy
	err    error
	until  time.Time
}

// NewPolicyReader returns a reader with an empty cache.
func NewPolicyReader(conn *bus.Conn) *PolicyReader { return &PolicyReader{conn: conn} }

// Read returns the current policy. After an error the caller must refuse the request.
func (p *PolicyReader) Read(ctx context.Context) (Policy, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if began := time.Now(); !began.Before(p.until) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout) // the result is shared
		defer cancel()
		p.err = p.refresh(ctx)
		p.until = began.Add(CacheTTL)
		if soonest := time.Now().Add(retryAfter); p.err != nil || p.until.Before(soonest) {
			p.until = soonest
		}
	}
	if p.err != nil {
		return Policy{}, fmt.Errorf("read the access policy: %w", p.err)
	}
	return p.policy, nil
}

func (p *PolicyReader) refresh(ctx context.Context) error {
	strict, err := p.conn.StrictAuth(ctx)
	if err != nil {
		return err
	}
	next := Policy{Strict: strict, Accounts: p.policy.Accounts}
	for _, kind := range []string{accountKind, RecordKind, oidcKind} {
		revision, err := p.conn.Records(kind).Latest(ctx)
		if err != nil {
			return err
		}
		if strict && revision > 0 {
			next.Closed = true
		}
		if kind == accountKind {
			next.accountsRevision = revision
		}
	}
	if next.accountsRevision != p.policy.accountsRevision {
		if next.Accounts, err = NewAccounts(p.conn).List(ctx); err != nil {
			return err
		}
	}
	p.policy = next
	return nil
}

// RecordOIDC notes that a node offers single sign-on, which closes an installation in
// strict mode on its other nodes too.
func RecordOIDC(ctx context.Context, conn *bus.Conn) error {
	return conn.Records(oidcKind).Put(ctx, "used", []byte("true"))
}
