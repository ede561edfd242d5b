package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// ownAccount is the remedy for a conflict with another application.
const ownAccount = "Usher needs a NATS account of its own, because its stream names are fixed and its mapping redirects every client's events.* and traits.* (docs/scale.md#add-usher-to-an-existing-nats)"

// minorUsable is the oldest nats-server 2.x that accepts the streams' settings.
const minorUsable = 14

// InstallPlan is a checked change of an installation, which has not been made yet.
type InstallPlan struct {
	// Before and After are the stored and the resulting settings. Before is zero for a new installation.
	Before, After Installation

	conn      *Conn
	want      Installation
	own       map[string]*jetstream.StreamInfo // Usher's streams, by name
	foreign   []string                         // the account's other streams
	abandoned uint64                           // the revision of a record whose first start never finished, or 0
}

func (p *InstallPlan) isNew() bool { return p.Before.Partitions == 0 }

// PlanInstall makes the checks of [Conn.Install], and writes nothing. The error names every conflict with the
// server and the account.
func (c *Conn) PlanInstall(ctx context.Context, want Installation) (*InstallPlan, error) {
	if err := c.CheckServerVersion(); err != nil {
		if !atLeast(c.nc.ConnectedServerVersion(), majorNeeded, minorUsable) {
			return nil, err
		}
		c.log.Warn("this server cannot restore backups", "err", err)
	}
	if err := c.Restoration().Check(ctx); err != nil {
		return nil, err
	}
	routes, err := c.followProbes(ctx)
	if err != nil {
		return nil, err
	}
	want.NoActivity = slices.Compact(slices.Sorted(slices.Values(want.NoActivity)))
	want.SnapshotShards = shardsMax
	p := &InstallPlan{conn: c, want: want}
	if err := p.read(ctx); err != nil {
		return nil, err
	}
	if p.isNew() {
		p.want.Partitions = cmp.Or(p.want.Partitions, partitionsOf(routes))
	}
	if p.After, err = c.mergeSettings(p.Before, p.want); err != nil {
		return nil, err
	}
	mapping := checkRoutes(routes, p.After.Partitions)
	if mapping != nil && p.isNew() && partitionsOf(routes) > 0 {
		mapping = fmt.Errorf("%w: the mapping has %d partitions, but --partitions is %d; nothing is installed yet, so omit --partitions, or give the servers these lines:\n\n%s",
			ErrMapping, partitionsOf(routes), p.After.Partitions, MappingLines(p.After.Partitions))
	}
	if err := errors.Join(p.checkStreams(ctx), p.checkLimits(ctx), c.checkPulls(ctx), mapping); err != nil {
		return nil, err
	}
	return p, nil
}

// read finds what the account holds, and refuses an installation that has lost a part.
func (p *InstallPlan) read(ctx context.Context) error {
	c := p.conn
	var have Installation
	var revision uint64
	var complete *jsclient.Message
	err := c.retry(ctx, c.cfg.Patience, "read the installation", func() (err error) {
		if have, revision, err = c.readInstallation(ctx); err == nil {
			complete, err = c.getLast(ctx, subject.BucketInstallation, completeKey)
		}
		return err
	})
	if err != nil && !errors.Is(err, ErrNotInstalled) {
		return err
	}
	if p.own, p.foreign, err = c.surveyStreams(ctx); err != nil {
		return err
	}
	checkpoints := p.own[bucketStream(subject.BucketCheckpoints)]
	used := checkpoints != nil && checkpoints.State.Msgs > 0
	if complete == nil && !used && p.own[bucketStream(subject.BucketInstallation)] != nil {
		p.abandoned = revision
		p.want.StorageBytesMax = cmp.Or(p.want.StorageBytesMax, have.StorageBytesMax) // its streams have these limits
		return nil
	}
	if revision == 0 {
		if _, err := c.Installation(ctx); err == nil { // another node has created one meanwhile
			return p.read(ctx)
		}
		p.want, err = c.checkRemains(ctx, p.want, p.own)
		return err
	}
	p.Before = have
	replicas := 1
	for _, info := range p.own {
		replicas = max(replicas, info.Config.Replicas)
	}
	if p.want.Replicas == 0 && replicas < have.Replicas && replicas%2 == 1 { // older builds store a count that the servers refuse
		c.log.Warn("no stream has the stored number of replicas; using the actual one", "stored", have.Replicas, "replicas", replicas)
		p.want.Replicas = replicas
	}
	if complete == nil {
		return nil
	}
	return c.checkLostStreams(ctx, &have, p.want.Recreate)
}

// checkStreams looks for streams that Usher cannot use, and for other applications' streams with its names or
// subjects. An existing installation only gets a warning about the latter.
func (p *InstallPlan) checkStreams(ctx context.Context) error {
	var unusable error
	var taken []string
	subjects := []string{subject.EventsAll, subject.TraitsAll}
	for _, want := range streamConfigs(&p.After) {
		if have := p.own[want.Name]; have != nil {
			unusable = errors.Join(unusable, checkCompatible(&have.Config, &want))
			continue
		}
		subjects = append(subjects, want.Subjects...)
		if slices.Contains(p.foreign, want.Name) {
			taken = append(taken, want.Name)
		}
	}
	if len(p.foreign) == 0 {
		return unusable
	}
	for _, filter := range subjects {
		names, err := retried(ctx, p.conn, "list streams", func() ([]string, error) {
			return p.conn.streamNames(ctx, jetstream.WithStreamListSubject(filter))
		})
		if err != nil {
			return err
		}
		taken = append(taken, slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(p.foreign, name) })...)
	}
	if len(taken) == 0 {
		return unusable
	}
	slices.Sort(taken)
	shared := fmt.Errorf("%w: another application's streams %q have Usher's names or subjects; %s", ErrIncompatible, slices.Compact(taken), ownAccount)
	if p.isNew() {
		return errors.Join(unusable, shared)
	}
	p.conn.log.Warn("the NATS account is shared", "err", shared)
	return unusable
}

// checkLimits compares new settings with the account's limits. Clients cannot read the servers' own.
func (p *InstallPlan) checkLimits(ctx context.Context) error {
	if reflect.DeepEqual(p.Before, p.After) {
		return nil
	}
	account, err := retried(ctx, p.conn, "read the account's limits", func() (*jetstream.AccountInfo, error) { return p.conn.js.AccountInfo(ctx) })
	if err != nil {
		return fmt.Errorf("read the account's limits: %w", err)
	}
	configs := streamConfigs(&p.After)
	limits := account.Limits
	streams := len(configs) + len(p.foreign)
	copies := int64(p.After.Replicas)
	if tier, ok := account.Tiers["R"+strconv.Itoa(p.After.Replicas)]; ok { // a tier counts only its own streams, and one replica
		limits = tier.Limits
		streams = len(configs)
		copies = 1
	}
	var reserved int64
	for _, want := range configs {
		if have := p.own[want.Name]; have != nil && p.After.StorageBytesMax == p.Before.StorageBytesMax {
			want.MaxBytes = have.Config.MaxBytes
		}
		reserved += max(want.MaxBytes, 0) * copies
	}
	if p.isNew() && limits.MaxStreams > 0 && streams > limits.MaxStreams {
		err = fmt.Errorf("the account's max_streams is %d, but it needs %d with %d partitions: raise it, or map to fewer partitions", limits.MaxStreams, streams, p.After.Partitions)
	}
	switch {
	case p.isNew() && limits.MaxBytesRequired && p.After.StorageBytesMax == 0:
		return errors.Join(err, errors.New("the account requires a size limit on every stream: pass the storage that Usher may reserve, such as --max-storage 10GB"))
	case limits.MaxStore > 0 && reserved > limits.MaxStore:
		return errors.Join(err, fmt.Errorf("the account may store %s, but the streams reserve %s: raise its max_file, or pass a lower --max-storage", formatBytes(limits.MaxStore), formatBytes(reserved)))
	}
	return err
}

// checkPulls refuses a max_request_batch with which no log can be read. A server reveals that limit only when
// it validates a consumer of an existing stream, so this updates a consumer that does not exist.
func (c *Conn) checkPulls(ctx context.Context) error {
	const codeBatchTooLarge = 10125
	probe := jetstream.ConsumerConfig{Name: probeStream, MaxRequestBatch: jsclient.PullMax}
	_, err := c.js.UpdateConsumer(ctx, bucketStream(subject.BucketInstallation), probe)
	if code, _ := jsclient.ErrorCode(err); code == codeBatchTooLarge {
		return fmt.Errorf("%w; remove max_request_batch from the servers' JetStream limits, or raise it to 2000", err)
	}
	return nil
}
