package bus

import (
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
)

var (
	// ErrNotInstalled is returned when the server has no Usher installation.
	ErrNotInstalled = errors.New("there is no Usher installation on this server")
	// ErrFixed is returned for an attempt to change an immutable setting of the installation, such as the
	// number of partitions.
	ErrFixed = errors.New("fixed at installation")
	// ErrIncomplete is returned when a stream with irreplaceable data is missing.
	ErrIncomplete = errors.New("part of the installation is missing")
	// ErrNoDefinitions is an [ErrIncomplete] that recreating the stream cannot repair.
	ErrNoDefinitions = fmt.Errorf("%w, and the logs and checkpoints cannot be read without it", ErrIncomplete)
	// ErrNoRecord is an [ErrIncomplete] that can be repaired only by supplying the installation's original
	// settings.
	ErrNoRecord = fmt.Errorf("%w, and its settings cannot be derived from other streams", ErrIncomplete)
	// ErrIncompatible is returned when a stream or bucket exists with a
	// setting that Usher cannot work with and the server cannot change.
	ErrIncompatible = errors.New("an existing stream cannot be used")
	// ErrMapping is returned when the server does not map events.* and
	// traits.* to the partitions' logs.
	ErrMapping = errors.New("the server does not map producers' subjects to this installation's logs")
	// ErrNoJetStream is returned when the server or the account has no
	// JetStream.
	ErrNoJetStream = errors.New("JetStream is not enabled")
	// ErrEvaluation is returned when a revision was written by a build with another evaluation version. This
	// build can neither evaluate it nor write the next one.
	ErrEvaluation = errors.New("the revision belongs to another evaluation version of Usher")
	// ErrTooOld is returned, together with [ErrEvaluation], when an installation is
	// older than rules.EvaluationOldest.
	ErrTooOld = errors.New("the installation is too old to upgrade in place")
	// ErrNoRevision is returned for a revision of the definitions that does not exist.
	ErrNoRevision = errors.New("no such revision")
	// ErrConflict is returned when a concurrent change of the definitions prevents a change.
	ErrConflict = errors.New("the definitions were changed concurrently")
	// ErrUnknownAudience is returned when an audience to delete does not exist.
	ErrUnknownAudience = errors.New("no such audience")
	// ErrNoInbox is returned when a request's reply subject is not an inbox.
	ErrNoInbox = errors.New("no response sent: the request's reply subject is not an inbox")
	// ErrNotStored is returned when the logs have not acknowledged every event.
	ErrNotStored = errors.New("not acknowledged by the log")
	// ErrNoKey is returned for a write key that is unknown or revoked.
	ErrNoKey = errors.New("no such write key")
	// ErrKeyName is returned when a new write key's name is in use.
	ErrKeyName = errors.New("a write key with this name already exists")
	// ErrNoAccount is returned for a console account that does not exist.
	ErrNoAccount = errors.New("no such account")
	// ErrLimit is returned when an installation has the maximum number of write keys or accounts.
	ErrLimit = errors.New("limit reached")
	// ErrPassword is returned for a password that is too short or too long.
	ErrPassword = fmt.Errorf("a password must have %d to %d bytes", PasswordMin, PasswordMax)
)

// notInstalled wraps the error of a missing bucket in [ErrNotInstalled].
func notInstalled(err error) error {
	if errors.Is(err, jetstream.ErrBucketNotFound) || jsclient.IsCode(err, jsclient.CodeNoStream) {
		return fmt.Errorf("%w, or an older version created it: %w", ErrNotInstalled, err)
	}
	return err
}

// noActivityError refuses another list of non-activity events. It is an [ErrFixed], since only an explicit request
// changes that list.
type noActivityError struct{ have, want []string }

func (e *noActivityError) Unwrap() error { return ErrFixed }

func (e *noActivityError) Error() string {
	return fmt.Sprintf("the installation's non-activity events are %q, not %q: "+
		"omit --no-activity, or stop all nodes and start them with --change-no-activity", e.have, e.want)
}
