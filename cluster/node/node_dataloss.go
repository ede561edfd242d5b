package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/usher-audiences/usher/actors"
	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	// streamCheckEvery is how often the node checks the streams.
	streamCheckEvery = time.Second
	// missedMax is how many consecutive checks must miss a stream, because the servers of a starting cluster
	// may not know every stream yet.
	missedMax = 3
)

// watchStreams fails the node when the installation has lost a stream. Writers would otherwise retry forever,
// and only a restart recreates the streams for which that is safe. It also repairs what an older build changes.
func (n *Node) watchStreams(ctx context.Context) {
	missed, settings := 0, n.installation
	for range retry.Ticks(ctx, streamCheckEvery) {
		err := n.conn.CheckWhole(ctx, n.installation)
		if err == nil {
			err = n.conn.Repair(ctx, &settings)
		}
		if !errors.Is(err, bus.ErrIncomplete) { // other users of the connection report the other errors
			missed = 0
			continue
		}
		missed++
		if missed == missedMax {
			n.fail(err)
			return
		}
	}
}

// noteDataLoss requests a reconciliation, because a stored transition is missing.
func (n *Node) noteDataLoss() {
	n.sawLoss.Store(true)
	select {
	case n.dataLost <- struct{}{}:
	default: // already requested
	}
}

// keepReconciled reconciles all membership records with the users' states when transitions are lost while the
// nodes run. A partition that misses a transition reconciles only its own records, and a purge of the whole
// stream could go unnoticed for long. stored is the stream's extent at start, or nil.
func (n *Node) keepReconciled(ctx context.Context, stored *bus.Extent) {
	poll := time.NewTicker(streamCheckEvery)
	defer poll.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.dataLost:
		case <-poll.C:
			now, err := n.conn.Transitions(ctx)
			if err != nil { // other users of the connection report the error
				continue
			}
			purged := now.Purged(stored)
			stored = now
			if !purged {
				continue
			}
			n.sawLoss.Store(true)
		}
		ended, err := Reconcile(ctx, n.conn.NATS())
		if err != nil && ctx.Err() == nil {
			n.log.Warn("data loss detected, and reconciliation did not finish: run `usher reconcile`", "err", err)
			continue
		}
		if ended > 0 { // otherwise the transitions were deleted on purpose
			n.log.Info("data loss detected; all memberships were reconciled", "mended", ended)
		}
	}
}

// cleanStopFile, in an embedded server's data directory, has the digest of the server's files after a clean stop.
// While they are unchanged, no message can have been lost, so a start needs no reconciliation (rule 25). A space and
// the server's ID follow.
const cleanStopFile = "clean-stop"

func stoppedCleanly(data string) (server string, clean bool) {
	recorded, err := os.ReadFile(filepath.Join(data, cleanStopFile))
	if err != nil {
		return "", false
	}
	want, server, _ := strings.Cut(string(recorded), " ")
	digest, err := digestStore(data, func(string) error { return nil })
	if err != nil || digest != want {
		return "", false
	}
	return server, true
}

// recordCleanStop writes cleanStopFile, unless the node has failed or detected data loss. The server must have
// stopped.
func (n *Node) recordCleanStop(server string) {
	if n.sawLoss.Load() || n.Err() != nil || len(n.server.Broken()) > 0 {
		return
	}
	digest, err := digestStore(n.config.Server.Data, syncFile)
	if err == nil {
		err = os.WriteFile(filepath.Join(n.config.Server.Data, cleanStopFile), []byte(digest+" "+server), 0o600)
	}
	if err != nil {
		n.log.Warn("the clean stop was not recorded, so the next start reconciles all memberships", "err", err)
	}
}

// digestStore hashes the name, size and modification time of each of the server's message and index files, after
// visiting it.
func digestStore(data string, visit func(path string) error) (string, error) {
	hash := sha256.New()
	names, _ := fs.Glob(os.DirFS(data), "jetstream/*/streams/*/msgs/*") // the pattern is valid
	if len(names) == 0 {
		return "", fmt.Errorf("%s has no message files", data)
	}
	for _, name := range names {
		path := filepath.Join(data, name)
		info, err := os.Stat(path)
		if err := errors.Join(err, visit(path)); err != nil {
			return "", err
		}
		_, _ = fmt.Fprintln(hash, name, info.Size(), info.ModTime().UnixNano()) // cannot fail
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}

// syncFile flushes a file to disk. A stopping server flushes only those that it has open.
func syncFile(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// reconcileTimeout bounds the reconciliation of a partition, which reads all membership records.
const reconcileTimeout = 2 * time.Minute

func reconcileRoute() ownerRoute {
	return ownerRoute{"reconcile", reconcileTimeout, func(body []byte) (ownerQuery, error) {
		var request partitionRequest
		if err := json.Unmarshal(body, &request); err != nil || request.Partition < 0 || request.Partition >= subject.PartitionsMax {
			return ownerQuery{}, fmt.Errorf("%w: want {\"partition\": ...}", errRequest)
		}
		return ownerQuery{partition: request.Partition, serve: func(ctx context.Context, n *actors.Node) (any, error) {
			ended, err := n.Reconcile(ctx, request.Partition)
			return reconcileAnswer{ended}, err
		}}, nil
	}}
}
