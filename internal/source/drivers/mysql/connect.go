package mysql

import (
	"context"
	"crypto/tls"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/usher-audiences/usher/internal/source"
)

// tlsAttemptMax bounds an attempt with TLS that the URL has not asked for. A proxy may never complete the handshake.
const tlsAttemptMax = 30 * time.Second

// connect returns a pool with one open connection. If the URL has no TLS option, it encrypts where the server offers
// that, as MySQL's own client does. Old servers offer only versions or ciphers that Go refuses, so it then falls back.
func connect(ctx context.Context, t source.Table, config *mysql.Config) (*sql.DB, error) {
	if config.TLS != nil || config.TLSConfig != "" {
		return open(ctx, config)
	}
	host, _, _ := net.SplitHostPort(config.Addr) // it has a port
	preferred := config.Clone()
	preferred.TLS = &tls.Config{InsecureSkipVerify: true, ServerName: host}
	preferred.AllowFallbackToPlaintext = true
	attempt, cancel := context.WithTimeout(ctx, tlsAttemptMax)
	defer cancel()
	db, tlsErr := open(attempt, preferred)
	if tlsErr == nil || ctx.Err() != nil || !mayComeFromTLS(tlsErr) {
		return db, tlsErr
	}
	db, err := open(ctx, config)
	switch {
	case err != nil && err.Error() != tlsErr.Error():
		return nil, fmt.Errorf("%w (and with TLS: %w)", err, tlsErr)
	case err == nil && t.Warn != nil:
		t.Warn(fmt.Sprintf("the connection is not encrypted, because TLS failed (%v): "+
			"update the server's TLS, or add ssl-mode=DISABLED to the URL", tlsErr))
	}
	return db, err
}

// mayComeFromTLS rules out an unreachable server and its own refusals. A wrong password must not count twice.
func mayComeFromTLS(err error) bool {
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return false
	}
	var refusal *mysql.MySQLError
	return !errors.As(err, &refusal)
}

func open(ctx context.Context, config *mysql.Config) (*sql.DB, error) {
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(connector)
	conn, err := db.Conn(ctx)
	if err == nil {
		err = conn.Close() // the pool keeps it
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}
