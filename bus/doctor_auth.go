package bus

import (
	"context"
	"slices"
)

const checkAuth = "auth"

// authMode advises installations in legacy mode to switch.
func (e *examination) authMode(ctx context.Context) {
	if slices.ContainsFunc(e.findings, func(f Finding) bool { return f.Severity == Failure && f.Check == checkPermissions }) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, examineMax)
	defer cancel()
	strict := false
	conn, err := Connect(ctx, e.cfg)
	if err == nil {
		defer conn.Close()
		strict, err = conn.StrictAuth(ctx)
	}
	switch {
	case err != nil:
		e.add(Note, checkAuth, "", "cannot read the authentication mode: "+err.Error(), "use operator credentials (deploy/nats/users.conf)")
	case strict:
		e.add(Fine, checkAuth, "", "strict mode: the first account or token closes the HTTP data routes to callers without a credential", "")
	default:
		e.add(Warning, checkAuth, "", "legacy mode: direct HTTP look-ups need no credential, except on nodes with --require-auth",
			"give each service a token (`usher tokens create NAME`), then run `usher auth mode strict`")
	}
}
