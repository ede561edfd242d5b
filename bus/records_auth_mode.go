package bus

import (
	"context"
	"fmt"

	"github.com/usher-audiences/usher/bus/subject"
)

const (
	// strictAuthKey exists in the installation bucket if the installation was created
	// in strict mode.
	strictAuthKey = "strict_auth"
	// The record authKind.authModeKey overrides it. Operators can write only the latter.
	authKind, authModeKey = "auth", "mode"
	authStrict            = "strict"
	authLegacy            = "legacy"
)

// StrictAuth reports whether every HTTP data route needs a credential once the first
// credential was created. That is the default, except in installations that were
// created by a release without this setting.
func (c *Conn) StrictAuth(ctx context.Context) (bool, error) {
	mode, err := c.Records(authKind).Find(ctx, authModeKey)
	if err != nil {
		return false, fmt.Errorf("read the authentication mode: %w", err)
	}
	if mode != nil {
		return string(mode) != authLegacy, nil
	}
	m, err := c.getLast(ctx, subject.BucketInstallation, strictAuthKey)
	if err != nil {
		return false, fmt.Errorf("read the authentication mode: %w", notInstalled(err))
	}
	return m != nil, nil
}

// SetStrictAuth changes the result of [Conn.StrictAuth] for all nodes.
func (c *Conn) SetStrictAuth(ctx context.Context, strict bool) error {
	mode := authLegacy
	if strict {
		mode = authStrict
	}
	return c.Records(authKind).Put(ctx, authModeKey, []byte(mode))
}

// markStrictAuth must precede the installation's record, so that an interrupted first
// start cannot leave a new installation in legacy mode.
func (c *Conn) markStrictAuth(ctx context.Context) error {
	return c.retry(ctx, c.cfg.Patience, "store the authentication mode", func() error {
		kv, err := c.js.KeyValue(ctx, subject.BucketInstallation)
		if err == nil {
			_, err = kv.PutString(ctx, strictAuthKey, "true")
		}
		return err
	})
}
