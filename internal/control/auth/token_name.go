package auth

import (
	"context"
	"fmt"
)

// NameOf returns the name of the token with a name or a secret, also of an expired one.
// The error wraps [ErrNotFound] if there is none.
func (s *Store) NameOf(ctx context.Context, nameOrSecret string) (name string, err error) {
	err = s.each(ctx, func(key string, t *Token) error {
		if t.Name == nameOrSecret || key == hash(nameOrSecret) {
			name = t.Name
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("look up token: %w", err)
	}
	if name == "" {
		return "", ErrNotFound
	}
	return name, nil
}
