package backup

import "errors"

var (
	// ErrNoBackup is returned when a file is not a backup, or is truncated.
	ErrNoBackup = errors.New("not a complete Usher backup")
	// ErrDamaged is returned when a part of a backup is missing or fails its checksum.
	ErrDamaged = errors.New("the backup is damaged")
	// ErrNotEmpty is returned when the target already has an installation, or part of one.
	ErrNotEmpty = errors.New("the target already contains an installation")

	// ErrUnchanged is returned, with the cause, when a restore stopped before it
	// deleted or wrote anything.
	ErrUnchanged = errors.New("nothing was changed")
	// ErrTrial is returned, with [ErrUnchanged], when the servers did not accept a
	// trial restore of the backup.
	ErrTrial = errors.New("the trial restore failed")
	// ErrSave is returned, with [ErrUnchanged], when the safety copy could not be written.
	ErrSave = errors.New("cannot save the current installation")
	// ErrRolledBack is returned, with the cause, when a restore failed and the previous
	// installation is back in place.
	ErrRolledBack = errors.New("the restore failed and was rolled back")
	// ErrUnfinished is returned, with the cause, when a restore failed and left no
	// usable installation. Nodes refuse to start until a restore succeeds.
	ErrUnfinished = errors.New("the restore did not finish")
)
