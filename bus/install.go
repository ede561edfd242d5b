package bus

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/activity"
	"github.com/usher-audiences/usher/rules/audience"
)

// Installation holds the settings that are chosen when Usher is first set up on a server.
type Installation struct {
	// Partitions is the number of logs, and the unit of ownership. It can
	// never change. Default: that of the server's subject mapping.
	Partitions int `json:"partitions"`
	// Idle is the inactivity timeout of a session. It can never change, because a replay would then give
	// different results. Default 30 minutes.
	Idle audience.Millis `json:"idle"`
	// ForgetKeys is how long a user must be inactive to expire. It can never change, for the same reason.
	// Default 365 days.
	ForgetKeys audience.Millis `json:"forgetKeys"`
	// ForgetAnonymous is the retention of anonymous visitors with which the installation was
	// created; 0 or less for none. [Definitions.SetForgetAnonymous] changes it for later revisions.
	ForgetAnonymous audience.Millis `json:"forgetAnonymous,omitempty"`
	// ForgetBlank is the [Manifest.ForgetBlank] with which the installation was created.
	ForgetBlank audience.Millis `json:"forgetBlank,omitempty"`
	// NoActivity names track events that neither start nor extend a session, such as a background tab's
	// heartbeat. "Tab *" matches every name with that prefix. Only [Conn.ChangeNoActivity] changes the list.
	NoActivity []string `json:"noActivity,omitempty"`
	// NoActivityBefore has the earlier lists, which still apply to the events of their time. [Conn.Install]
	// ignores the requested value.
	NoActivityBefore []activity.Period `json:"noActivityBefore,omitempty"`
	// LinkCalls makes every call with a userId and an anonymousId merge the two identities, not only identify
	// and alias. It can never change, because a backfill must follow the same links as live merges.
	LinkCalls bool `json:"linkCalls,omitempty"`
	// Replicas of every stream and bucket: 1, 3 or 5. Default 3 on a cluster,
	// else 1.
	Replicas int `json:"replicas"`
	// LogBytesMax bounds one partition's log, which refuses producers when it is full. With 0, only the
	// server's limit applies.
	LogBytesMax int64 `json:"logBytesMax,omitempty"`
	// StorageBytesMax is divided among the streams as their size limits, which some accounts require. It
	// counts one replica, and is at least 256 MiB. With 0, only the server's limit applies; request -1 to return to that.
	StorageBytesMax int64 `json:"storageBytesMax,omitempty"`
	// SnapshotShards is the number of streams that hold the snapshots. [Conn.Install] sets it, and ignores
	// the requested value. It is 0 in an older installation until [Bus.ShardSnapshots].
	SnapshotShards int `json:"snapshotShards,omitempty"`

	// Recreate lets [Conn.Install] recreate lost streams, except the definitions. If this record is lost,
	// Idle and ForgetKeys are required, and NoActivity and LinkCalls must have their original values.
	// Recreate is not stored.
	Recreate bool `json:"-"`
}

// installationRecord is the stored form of the settings.
type installationRecord struct {
	Installation

	// Checked is dropped by the older builds, which write before they check whether they may start.
	Checked bool `json:"checked"`
}

const (
	partitionsDefault = 16
	idleDefault       = audience.Millis(30 * 60 * 1000)
	forgetKeysDefault = audience.Millis(365 * 24 * 60 * 60 * 1000)
	installationKey   = "installation"
	replicasInCluster = 3
)

func (i *Installation) forgetKeys() time.Duration {
	return time.Duration(i.ForgetKeys) * time.Millisecond
}

func (i *Installation) validate() error {
	if i.Partitions < 1 || i.Partitions > subject.PartitionsMax {
		return fmt.Errorf("%d partitions: expected 1 to %d", i.Partitions, subject.PartitionsMax)
	}
	if i.Idle < 1 {
		return fmt.Errorf("session timeout of %d ms: must be positive", i.Idle)
	}
	if i.ForgetKeys < 0 {
		return fmt.Errorf("user expiry of %d ms: must be positive", i.ForgetKeys)
	}
	if err := checkNoActivity(i.NoActivity); err != nil {
		return err
	}
	if i.Replicas != 1 && i.Replicas != 3 && i.Replicas != 5 {
		return fmt.Errorf("%d replicas: expected 1, 3 or 5", i.Replicas)
	}
	if most := min(i.Partitions, shardsMax); i.SnapshotShards < 0 || i.SnapshotShards > most {
		return fmt.Errorf("%d snapshot shards: expected at most %d", i.SnapshotShards, most)
	}
	if i.LogBytesMax < 0 {
		return fmt.Errorf("log of %d bytes: must not be negative", i.LogBytesMax)
	}
	if i.StorageBytesMax != 0 && i.StorageBytesMax < storageMin {
		return fmt.Errorf("storage of %s: expected at least %s", formatBytes(i.StorageBytesMax), formatBytes(int64(storageMin)))
	}
	return nil
}

// Install checks the server and the account, then creates missing streams and updates their settings. It is
// idempotent. A zero field keeps the current value, or takes the default in a new installation.
//
// A lost stream that held events, user state or memberships is recreated only with [Installation.Recreate].
//
// The error wraps [ErrFixed], [ErrIncomplete], [ErrNoDefinitions], [ErrNoRecord],
// [ErrIncompatible], [ErrMapping], [ErrServerVersion] or [ErrRestoreIncomplete].
func (c *Conn) Install(ctx context.Context, want Installation) (Installation, error) {
	p, err := c.PlanInstall(ctx, want)
	if err != nil {
		return Installation{}, err
	}
	return p.Apply(ctx)
}

// Apply makes the change. It stores the settings only after the servers have accepted every stream, so a
// refusal or a crash fixes none.
func (p *InstallPlan) Apply(ctx context.Context) (inst Installation, err error) {
	c := p.conn
	if !reflect.DeepEqual(p.Before, p.After) {
		err = p.changeStreams(ctx)
	}
	if code, refused := jsclient.ErrorCode(err); refused && (!Passes(err) || code == jsclient.CodeNoPeers) {
		err = errors.Join(err, p.undo(ctx))
	}
	if err != nil {
		return Installation{}, err
	}
	err = c.retryCreated(ctx, "store the installation", func() (err error) {
		if err := c.markComplete(ctx); err != nil {
			return err
		}
		inst, err = c.updateInstallation(ctx, p.abandoned, func(have Installation) (Installation, error) { return c.mergeSettings(have, p.want) })
		return err
	})
	if err == nil { // this repairs streams, also after a concurrent start with other settings
		err = c.ensureStreams(ctx, streamConfigs(&inst))
	}
	if err != nil {
		return Installation{}, err
	}
	c.reserveAudiences(ctx)
	c.balanceNewShards(ctx, &inst)
	if p.isNew() && !p.want.Recreate {
		c.log.Info("creating a new installation", "partitions", inst.Partitions)
	}
	return inst, nil
}

// changeStreams gives the streams the new settings. The record's bucket comes first: without it, the others
// would look like the remains of a lost installation.
func (p *InstallPlan) changeStreams(ctx context.Context) error {
	c, configs := p.conn, streamConfigs(&p.After)
	for name, info := range p.own { // an unfinished first start may have had more partitions
		wanted := slices.ContainsFunc(configs, func(want jetstream.StreamConfig) bool { return want.Name == name })
		if p.isNew() && !wanted && info.State.Msgs == 0 {
			if err := c.Restoration().DeleteStream(ctx, name); err != nil {
				return err
			}
		}
	}
	if p.After.StorageBytesMax != p.Before.StorageBytesMax {
		if err := p.resizeStreams(ctx); err != nil {
			return err
		}
	}
	err := c.ensureStreams(ctx, p.After.limited(bucketConfig(subject.BucketInstallation, p.After.Replicas)))
	if err == nil && p.isNew() {
		err = errors.Join(c.markStrictAuth(ctx), c.checkPulls(ctx))
	}
	if err != nil {
		return err
	}
	return c.ensureStreams(ctx, configs)
}

// undo reverts changeStreams after the servers have refused a stream. It deletes no event, and does nothing if
// another node has stored settings meanwhile.
func (p *InstallPlan) undo(ctx context.Context) error {
	c := p.conn
	now, revision, err := c.readInstallation(ctx)
	overtaken := revision != p.abandoned && !reflect.DeepEqual(now, p.Before)
	unreadable := err != nil && !errors.Is(err, ErrNotInstalled)
	if overtaken || unreadable {
		return err
	}
	own, _, err := c.surveyStreams(ctx)
	var changed []jetstream.StreamConfig
	deleting := p.isNew()
	for _, name := range recordLast(own) {
		before, info := p.own[name], own[name]
		switch {
		case before != nil:
			if !reflect.DeepEqual(before.Config, info.Config) && fitsLimit(info, before.Config.MaxBytes) {
				changed = append(changed, before.Config)
			}
		case info.State.Msgs > 0 && name != bucketStream(subject.BucketInstallation):
			deleting = false // the next start continues with the remaining streams
		case deleting && err == nil:
			err = c.Restoration().DeleteStream(ctx, name)
		}
	}
	return errors.Join(err, c.updateStreams(ctx, own, changed))
}

// Installation returns the stored settings. The error wraps [ErrNotInstalled] if there is no installation.
func (c *Conn) Installation(ctx context.Context) (Installation, error) {
	return retried(ctx, c, "read the installation", func() (Installation, error) {
		inst, _, err := c.readInstallation(ctx)
		return inst, err
	})
}

// updateInstallation stores a change by compare-and-set. have is zero without a record, or if that has the
// abandoned revision.
func (c *Conn) updateInstallation(ctx context.Context, abandoned uint64, change func(have Installation) (Installation, error)) (Installation, error) {
	for {
		have, revision, err := c.readInstallation(ctx)
		if err != nil && !errors.Is(err, ErrNotInstalled) {
			return Installation{}, err
		}
		if revision == abandoned {
			have = Installation{}
		}
		inst, err := change(have)
		if err != nil || reflect.DeepEqual(inst, have) {
			return inst, err
		}
		kv, err := c.js.KeyValue(ctx, subject.BucketInstallation)
		if err != nil {
			return Installation{}, fmt.Errorf("bucket %s: %w", subject.BucketInstallation, err)
		}
		data, err := json.Marshal(installationRecord{inst, true})
		if err != nil {
			return Installation{}, fmt.Errorf("encode the installation: %w", err)
		}
		_, err = kv.Update(ctx, installationKey, data, revision)
		if err == nil {
			return inst, nil
		}
		if !errors.Is(err, jetstream.ErrKeyExists) {
			return Installation{}, fmt.Errorf("store the installation: %w", err)
		}
	}
}

// mergeSettings applies the requested settings to the stored ones. A zero have means a new installation.
func (c *Conn) mergeSettings(have, want Installation) (Installation, error) {
	if have.Partitions == 0 {
		have = Installation{Partitions: partitionsDefault, Idle: idleDefault, Replicas: 1}
		if c.nc.ConnectedClusterName() != "" {
			have.Replicas = replicasInCluster
		}
		have.Partitions, have.Idle = cmp.Or(want.Partitions, have.Partitions), cmp.Or(want.Idle, have.Idle)
		have.NoActivity, have.LinkCalls = want.NoActivity, want.LinkCalls
		have.SnapshotShards = min(want.SnapshotShards, have.Partitions)
		have.ForgetAnonymous, have.ForgetBlank = max(want.ForgetAnonymous, 0), max(want.ForgetBlank, 0)
	}
	if have.ForgetKeys == 0 { // also in a record from a build without expiry
		have.ForgetKeys = cmp.Or(want.ForgetKeys, forgetKeysDefault)
	}
	if want.Partitions != 0 && want.Partitions != have.Partitions {
		return Installation{}, fmt.Errorf("the number of partitions is %d and cannot become %d: it was %w; use %[1]d, or another server or data directory",
			have.Partitions, want.Partitions, ErrFixed)
	}
	if want.Idle != 0 && want.Idle != have.Idle {
		return Installation{}, fmt.Errorf("the session timeout is %d ms and cannot become %d ms: it was %w; use %[1]d ms, or another server or data directory",
			have.Idle, want.Idle, ErrFixed)
	}
	if want.ForgetKeys != 0 && want.ForgetKeys != have.ForgetKeys {
		return Installation{}, fmt.Errorf("users expire after %v, which cannot become %v: it was %w; use %[1]v, or another server or data directory",
			have.forgetKeys(), want.forgetKeys(), ErrFixed)
	}
	if want.NoActivity != nil && !slices.Equal(want.NoActivity, have.NoActivity) {
		return Installation{}, &noActivityError{have: have.NoActivity, want: want.NoActivity}
	}
	if want.LinkCalls && !have.LinkCalls {
		return Installation{}, fmt.Errorf("only identify and alias calls merge identities, which was %w; use another server or data directory", ErrFixed)
	}
	have.Replicas = cmp.Or(want.Replicas, have.Replicas)
	have.LogBytesMax = cmp.Or(want.LogBytesMax, have.LogBytesMax)
	have.StorageBytesMax = max(cmp.Or(want.StorageBytesMax, have.StorageBytesMax), 0)
	return have, have.validate()
}

func (c *Conn) readInstallation(ctx context.Context) (Installation, uint64, error) {
	m, err := c.getLast(ctx, subject.BucketInstallation, installationKey)
	noRecord := err == nil && m == nil
	if jsclient.IsCode(err, jsclient.CodeNoStream) || noRecord {
		return Installation{}, 0, fmt.Errorf("%w; `usher serve` creates one", ErrNotInstalled)
	}
	if err != nil {
		return Installation{}, 0, fmt.Errorf("read the installation: %w", err)
	}
	inst, err := decodeInstallation(m.Data)
	return inst, m.Seq, err
}

func decodeInstallation(data []byte) (Installation, error) {
	var inst Installation
	if err := json.Unmarshal(data, &inst); err != nil {
		return Installation{}, fmt.Errorf("read the installation: %w", err)
	}
	if err := inst.validate(); err != nil {
		return Installation{}, fmt.Errorf("the stored installation: %w", err)
	}
	return inst, nil
}

// Installed returns the earliest time at which the installation is known to have existed:
// when its settings or its first revision were stored.
func (c *Conn) Installed(ctx context.Context) (time.Time, error) {
	m, err := c.getLast(ctx, subject.BucketInstallation, installationKey)
	if err != nil {
		return time.Time{}, notInstalled(err)
	}
	if m == nil {
		return time.Time{}, ErrNotInstalled
	}
	first, err := c.Definitions().get(ctx, revisionKey+"1")
	if err == nil && first != nil && first.Time.Before(m.Time) {
		return first.Time, nil
	}
	return m.Time, err
}
