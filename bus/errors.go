package bus

import (
	"errors"
	"fmt"
)

var (
	// ErrNotInstalled is returned when the server has no Usher installation.
	ErrNotInstalled = errors.New("there is no Usher installation on this server")
	// ErrFixed is returned when something else is asked for than the
	// installation was made with, such as another number of partitions.
	ErrFixed = errors.New("fixed at installation")
	// ErrIncomplete is returned when a part of an installation is missing that
	// holds what nobody can make anew.
	ErrIncomplete = errors.New("part of the installation is missing")
	// ErrNoDefinitions is an [ErrIncomplete] that cannot be gone on with at all.
	ErrNoDefinitions = fmt.Errorf("%w, and the logs and checkpoints cannot be read without it", ErrIncomplete)
	// ErrNoRecord is an [ErrIncomplete] that can be gone on with only by who knows
	// what the installation was made with.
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
	// ErrEvaluation is returned when a revision was written by a build of
	// Usher that decides differently: this one can neither decide by it nor
	// write the next.
	ErrEvaluation = errors.New("the revision belongs to another evaluation version of Usher")
	// ErrTooOld is returned, together with [ErrEvaluation], when an installation is
	// older than rules.EvaluationOldest.
	ErrTooOld = errors.New("the installation is too old to upgrade in place")
	// ErrNoRevision is returned when a revision of the definitions is asked
	// for that does not exist.
	ErrNoRevision = errors.New("no such revision")
	// ErrConflict is returned when definitions were changed by somebody else
	// again and again while a change was being applied.
	ErrConflict = errors.New("the definitions were changed concurrently")
	// ErrUnknownAudience is returned when an audience to delete does not exist.
	ErrUnknownAudience = errors.New("no such audience")
	// ErrNoInbox is returned when the answer to a request would go to a subject
	// on which nobody waits for answers.
	ErrNoInbox = errors.New("no response sent: the request's reply subject is not an inbox")
	// ErrNotStored is returned when it is not known of every event that its log
	// has stored it.
	ErrNotStored = errors.New("not acknowledged by the log")
	// ErrNoKey is returned for a write key that does not exist, or no longer.
	ErrNoKey = errors.New("no such write key")
	// ErrKeyName is returned when a write key is to have the name of another.
	ErrKeyName = errors.New("a write key with this name already exists")
	// ErrNoAccount is returned for an account of the console that does not exist.
	ErrNoAccount = errors.New("no such account")
	// ErrLimit is returned when an installation has the maximum number of write keys or accounts.
	ErrLimit = errors.New("limit reached")
	// ErrPassword is returned for a password that an account may not have.
	ErrPassword = fmt.Errorf("a password must have %d to %d bytes", PasswordMin, PasswordMax)
)
