package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/user"
	"strconv"

	"github.com/usher-audiences/usher/cluster/node/nodeconfig"
	"github.com/usher-audiences/usher/internal/control"
)

// resourceKinds are the kinds of stored resource that definition files may hold.
func resourceKinds() control.Kinds { return nodeconfig.Kinds() }

// withControl connects, and passes the installation's write path to do.
func (a *access) withControl(ctx context.Context, con *console, do func(*control.Service) error) error {
	conn, err := a.bus(ctx)
	if err != nil {
		return a.explain(err)
	}
	defer conn.Close()
	return a.explain(asFlagError(do(control.New(conn, controlConfig(con)))))
}

func controlConfig(con *console) control.Config {
	warnings := slog.NewTextHandler(con.err, &slog.HandlerOptions{Level: slog.LevelWarn})
	return control.Config{Kinds: resourceKinds(), Logger: slog.New(warnings)}
}

// cliActor is the operating system's user. NATS credentials are shared per role, so they
// do not identify a person.
func cliActor() control.Actor {
	actor := control.Actor{Name: "uid " + strconv.Itoa(os.Getuid()), Kind: "user", Via: control.ViaCLI}
	if who, err := user.Current(); err == nil {
		actor.Name = who.Username
	}
	return actor
}

// asFlagError turns an invalid request into a usage error that names the flag.
func asFlagError(err error) error {
	var field *control.FieldError
	var usage *usageError
	switch {
	case errors.As(err, &field):
		flag := map[string]string{"name": "NAME", "origins": "--origin", "serverOnly": "--server-only", "consent": "--require-consent", "deduplicateBy": "--deduplicate-by"}[field.Field]
		if flag == "" {
			flag = "--" + field.Field
		}
		return usagef("%s%s", flag, field.Problem)
	case control.CodeOf(err) == control.CodeInvalid && !errors.As(err, &usage):
		return &usageError{err: err}
	default:
		return err
	}
}
