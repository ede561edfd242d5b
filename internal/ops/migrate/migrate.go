package migrate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/embedded"
	"github.com/usher-audiences/usher/bus/subject"
)

var (
	// ErrSource is returned when the source is not a data directory of evaluation 1.
	ErrSource = errors.New("not a data directory of evaluation 1")
	// ErrTarget is returned when the target has contents or is inside the source.
	ErrTarget = errors.New("the target must be a new or empty directory outside the source")
	// ErrDefinition is returned when a definition in use has no equivalent in this build.
	ErrDefinition = errors.New("a definition cannot be converted")
	// ErrSnapshot is returned when a user's state cannot be converted.
	ErrSnapshot = errors.New("a snapshot cannot be converted")
)

const (
	sourceEvaluation = 1
	// targetEvaluation is older than any build with this package, so the first node re-evaluates every user
	// and publishes the differences.
	targetEvaluation = 15
)

// Options configure a migration.
type Options struct {
	From, To string
	// SkipUnreadable leaves snapshots that cannot be converted as they are, and reports them. A node rebuilds
	// those users from the retained log.
	SkipUnreadable bool
	Logger         *slog.Logger // for the embedded server; nil discards
}

// Run migrates a directory. After an error the target holds no installation.
func Run(ctx context.Context, o Options) (report *Report, err error) {
	source, err := lockSource(o.From)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	t, err := openTarget(o.To, o.From)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.close()) }()
	if err := copyTree(ctx, filepath.Join(o.From, storeDir), filepath.Join(t.staging(), storeDir)); err != nil {
		return nil, fmt.Errorf("copy %s: %w", o.From, err)
	}
	if report, err = convertDirectory(ctx, t.staging(), o); err != nil {
		return nil, err
	}
	if err := syncTree(t.staging()); err != nil {
		return nil, err
	}
	return report, t.commit()
}

func convertDirectory(ctx context.Context, dir string, o Options) (report *Report, err error) {
	server, err := embedded.Start(embedded.Config{Data: dir, Logger: o.Logger})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, server.Shutdown()) }()
	if lost := server.Unread(); len(lost) > 0 {
		return nil, fmt.Errorf("the settings of streams %v are damaged", lost)
	}
	conn, err := bus.Connect(ctx, bus.Config{InProcess: server.InProcess(), Logger: o.Logger})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	js, err := jetstream.New(conn.NATS())
	if err != nil {
		return nil, err
	}
	m := &migration{store: store{conn, js}, options: o, report: &Report{}, texts: map[uint64]uint64{}}
	if err := m.run(ctx); err != nil {
		return nil, err
	}
	select {
	case why := <-server.Broken():
		return nil, fmt.Errorf("the server could not store everything: %s", why)
	default:
		return m.report, nil
	}
}

// migration is one conversion in progress.
type migration struct {
	store
	options      Options
	report       *Report
	installation bus.Installation
	revisions    []*revision       // by number; 0 is the empty one before the first
	texts        map[uint64]uint64 // old hash of a distinct value to its new hash
}

func (m *migration) run(ctx context.Context) error {
	if err := m.readInstallation(ctx); err != nil {
		return err
	}
	if err := m.convertDefinitions(ctx); err != nil {
		return err
	}
	if err := m.collectTexts(ctx); err != nil {
		return err
	}
	for p := range m.installation.Partitions {
		if err := m.convertCheckpoint(ctx, p); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
		if err := m.convertSnapshots(ctx, p); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
	}
	if err := m.countTransitions(ctx); err != nil {
		return err
	}
	// The lease of a killed node would make the first new node wait.
	if err := m.purge(ctx, subject.BucketMembers, ">"); err != nil {
		return err
	}
	// Until this record is written, nodes also refuse the staging directory.
	head := m.revisions[len(m.revisions)-1].manifest
	return m.putJSON(ctx, subject.BucketDefinitions, "head",
		map[string]any{"revision": head.Revision, "digest": head.Digest, "evaluation": targetEvaluation})
}

func (m *migration) readInstallation(ctx context.Context) error {
	found, err := m.getJSON(ctx, subject.BucketInstallation, "installation", &m.installation)
	noBucket := errors.Is(err, jetstream.ErrStreamNotFound)
	noRecord := err == nil && !found
	if noBucket || noRecord {
		return fmt.Errorf("%w: it holds no installation", ErrSource)
	}
	if err != nil {
		return err
	}
	if i := &m.installation; i.Partitions < 1 || i.Partitions > subject.PartitionsMax || i.Idle < 1 {
		return fmt.Errorf("%w: its settings are invalid", ErrSource)
	}
	var head struct{ Evaluation int }
	if _, err := m.getJSON(ctx, subject.BucketDefinitions, "head", &head); err != nil {
		return err
	}
	if head.Evaluation > sourceEvaluation {
		return fmt.Errorf("%w: it has evaluation %d", ErrSource, head.Evaluation)
	}
	return nil
}

// convertCheckpoint marks a partition as due for an upgrade. A partition that never
// reached a checkpoint gets one at the start of its log.
func (m *migration) convertCheckpoint(ctx context.Context, p int) error {
	state, err := m.conn.StreamState(ctx, subject.LogStream(p))
	if err != nil {
		return err
	}
	record := map[string]json.RawMessage{"format": json.RawMessage("1")}
	found, err := m.getJSON(ctx, subject.BucketCheckpoints, strconv.Itoa(p), &record)
	if err != nil {
		return err
	}
	if !found && state.Last == 0 {
		return nil
	}
	var at struct{ Seq, Revision uint64 }
	if _, err := m.getJSON(ctx, subject.BucketCheckpoints, strconv.Itoa(p), &at); err != nil {
		return err
	}
	for n := at.Revision; n == at.Revision || n < uint64(len(m.revisions)); n++ {
		if _, err := m.revision(n); err != nil {
			return err
		}
	}
	m.report.Messages += state.Messages
	m.report.Pending += state.Last - min(at.Seq, state.Last)
	record["evaluation"] = json.RawMessage(strconv.Itoa(targetEvaluation))
	return m.putJSON(ctx, subject.BucketCheckpoints, strconv.Itoa(p), record)
}

func (m *migration) countTransitions(ctx context.Context) error {
	state, err := m.conn.StreamState(ctx, subject.StreamTransitions)
	if err != nil {
		return err
	}
	durables, err := m.conn.Durables(ctx, subject.StreamTransitions)
	m.report.Transitions, m.report.Consumers = state.Messages, len(durables)
	return err
}
