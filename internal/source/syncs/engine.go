package syncs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/control/secret"
)

// Engine reads the sources that a node's operator has named. It is safe for concurrent use.
type Engine interface {
	// WithSecrets returns an engine that also reads the connections in a node's store.
	WithSecrets(store *secret.Store) Engine
	// DescribeConnection checks that a URL may be stored as a connection, and returns its
	// [Source] type and its host. The error does not quote the URL.
	DescribeConnection(address string) (kind, host string, err error)
	// Sources returns the connections and directories, by name.
	Sources() []Source
	// Knows reports whether every source of a stored document is among them, or is a stored
	// connection that this node can decrypt.
	Knows(ctx context.Context, spec []byte) bool
	// Run performs one run. It sets the mode and counts of result, also if it fails.
	Run(ctx context.Context, conn *bus.Conn, job *Job, result *Run) error
	// Preview reads the first rows of the main table of a YAML or JSON document. An invalid
	// document gives an error with a code of package control.
	Preview(ctx context.Context, text []byte, limit int) (*Preview, error)
}

// Source is a connection or directory that syncs may use.
type Source struct {
	Name string `json:"name"`
	Kind string `json:"kind" enum:"connection,directory"`
	Type string `json:"type" doc:"postgres, mysql, snowflake, bigquery, s3 or files."`
}

// Job is one run of a sync.
type Job struct {
	Spec    []byte // the stored document
	Version uint64
	// Reloaded is the latest version whose edit may have changed values that are the same in the source, or 0.
	Reloaded uint64
	State    string // the id of its [bus.SyncState]
	Options  RunOptions
	Log      *slog.Logger
	// Revisions is [Config.Revisions].
	Revisions func(context.Context) (Revisions, error)
	// OnTraits, if set, receives the entity and the paths of the traits before anything is sent.
	OnTraits func(entity string, paths []string)
	// OnTexts, if set, receives some texts of each path that has any, before OnTraits.
	OnTexts func(path string, texts []string)
	// OnSuggestion, if set, receives a type that a path's column may need, before OnTraits.
	OnSuggestion func(path, column, kind string)
}

// RunError is a failure with a known cause.
type RunError struct {
	Code Code
	Err  error
}

func (e *RunError) Error() string { return e.Err.Error() }
func (e *RunError) Unwrap() error { return e.Err }

// recovered turns a reader's panic on malformed data into an error, so that it cannot end
// the node.
func recovered(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("internal error: %v", p)
	}
}

// noEngine is the engine of a node without sources.
type noEngine struct{}

var errNoSources = errors.New("this node has no sources: see --sync-connection and --sync-directory of usher serve")

func (noEngine) Sources() []Source                  { return nil }
func (noEngine) Knows(context.Context, []byte) bool { return false }
func (e noEngine) WithSecrets(*secret.Store) Engine { return e }

func (noEngine) DescribeConnection(string) (kind, host string, err error) {
	return "", "", errNoSources
}

func (noEngine) Run(context.Context, *bus.Conn, *Job, *Run) error {
	return &RunError{CodeSourceUnknown, errNoSources}
}

func (noEngine) Preview(context.Context, []byte, int) (*Preview, error) { return nil, errNoSources }
