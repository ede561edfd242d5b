package backup

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/retry"
)

const (
	apiRestore  = "$JS.API.STREAM.RESTORE."
	apiSnapshot = "$JS.API.STREAM.SNAPSHOT."
	// chunkMax fits the default max_payload of 1 MB.
	chunkMax = 512 << 10
	// requestTimeout bounds the response to a chunk. finishTimeout bounds the last
	// response, which a cluster sends after it has filled the other replicas.
	requestTimeout = time.Minute
	finishTimeout  = 10 * time.Minute
	// In a cluster, the subject for chunks reaches the other servers shortly after the
	// client learns it. Until then a request has no responders and is retried.
	respondersAttemptsMax = 100
	respondersPause       = 50 * time.Millisecond
	// A server that has just started counts as offline or full until it reports its
	// usage, which it does every ten seconds. Until then a stream cannot be placed.
	placementAttemptsMax = 30
	placementPause       = 500 * time.Millisecond
	// uploadAttemptsMax bounds the uploads of a stream whose folder is busy.
	uploadAttemptsMax = 50
)

// JetStream's refusals of a stream.
const (
	codeNoPeers          = 10005 // too few servers are online and have space
	codeMaxBytesRequired = 10113 // the stream has no size limit
)

func refusedWith(err error, code jetstream.ErrorCode) bool {
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	return ok && refusal.ErrorCode == code
}

var errUnlimited = errors.New("this NATS account requires a size limit, and the backup's stream has none: " +
	"start a node of the backed-up installation with --max-storage, and take a new backup")

// streamConfig is a stream's configuration as JSON fields, so that fields unknown to
// the client library survive.
type streamConfig map[string]any

// checkPermission sends a restore request without a reply subject. The server reports
// a denied publish asynchronously, before it answers the flush that follows.
func checkPermission(nc *nats.Conn) error {
	if err := nc.Publish(apiRestore+"nothing", nil); err != nil {
		return err
	}
	if err := nc.FlushTimeout(requestTimeout); err != nil {
		return err
	}
	if err := nc.LastError(); errors.Is(err, nats.ErrPermissionViolation) {
		return err
	}
	return nil
}

// folderWasBusy reports whether a restore failed on a race in nats-server. It renames a new stream's folder while
// another goroutine lists it, which Windows refuses. The system's part of the message may be in any language.
func folderWasBusy(err error) bool {
	refusal, ok := errors.AsType[*jetstream.APIError](err)
	return ok && strings.Contains(refusal.Description, "error purging stream: rename ")
}

// upload creates a stream from the archive that produce writes, which it may call again. If it fails or ctx
// ends, the server has stopped writing when it returns, so the caller can delete the
// partial stream.
func upload(ctx context.Context, conn *bus.Conn, name string, config streamConfig, produce func(io.Writer) error) error {
	for attempt := 1; ; attempt++ {
		err := uploadOnce(ctx, conn.NATS(), name, config, produce)
		if !folderWasBusy(err) || attempt == uploadAttemptsMax {
			return err
		}
		// An abandoned delete could hit a restored stream.
		if err := conn.Restoration().DeleteStream(context.WithoutCancel(ctx), name); err != nil {
			return err
		}
	}
}

func uploadOnce(ctx context.Context, nc *nats.Conn, name string, config streamConfig, produce func(io.Writer) error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	config["name"] = name
	body, err := json.Marshal(map[string]any{"config": config, "state": struct{}{}})
	if err != nil {
		return err
	}
	uncancelled := context.WithoutCancel(ctx)
	to, err := request(uncancelled, nc, apiRestore+name, body, requestTimeout)
	for attempts := 0; refusedWith(err, codeNoPeers) && attempts < placementAttemptsMax; attempts++ {
		if err := retry.Sleep(ctx, placementPause); err != nil {
			return err
		}
		to, err = request(uncancelled, nc, apiRestore+name, body, requestTimeout)
	}
	if refusedWith(err, codeMaxBytesRequired) {
		return errUnlimited
	}
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(chunker(func(chunk []byte) error {
		_, err := request(ctx, nc, to, chunk, requestTimeout)
		return err
	}), chunkMax)
	if err = produce(w); err == nil {
		err = w.Flush()
	}
	var refused *jetstream.APIError
	switch {
	case err == nil:
		_, err = request(uncancelled, nc, to, nil, finishTimeout)
	case !errors.As(err, &refused):
		_, _ = request(uncancelled, nc, to, nil, requestTimeout) // aborts: the server reports a truncated archive
	}
	return err
}

// download writes the server's own archive of a stream, which is complete only if nothing writes meanwhile.
func download(ctx context.Context, nc *nats.Conn, name string, to io.Writer) error {
	chunks, err := nc.SubscribeSync(nc.NewInbox())
	if err != nil {
		return err
	}
	defer func() { _ = chunks.Unsubscribe() }() // it fails only with the connection
	if _, err := request(ctx, nc, apiSnapshot+name, fmt.Appendf(nil, `{"deliver_subject": %q}`, chunks.Subject), requestTimeout); err != nil {
		return err
	}
	for {
		m, err := chunks.NextMsgWithContext(ctx)
		if err != nil {
			return err
		}
		if status := m.Header.Get("Status"); status != "" && status != "204" {
			return fmt.Errorf("the server ended its snapshot: %s %s", status, m.Header.Get("Description"))
		}
		if _, err := to.Write(m.Data); err != nil || len(m.Data) == 0 {
			return err
		}
		_ = m.Respond(nil) // the last chunk expects no response, and the server reports a missing one
	}
}

// chunker is a writer that passes its input on in pieces of at most chunkMax.
type chunker func(chunk []byte) error

func (send chunker) Write(p []byte) (n int, err error) {
	for chunk := range slices.Chunk(p, chunkMax) {
		if err := send(chunk); err != nil {
			return n, err
		}
		n += len(chunk)
	}
	return n, nil
}

// request sends one request of the restore protocol and returns the subject for chunks,
// if the response names one. It gives up when the connection drops, because the
// response is then lost.
func request(ctx context.Context, nc *nats.Conn, to string, body []byte, timeout time.Duration) (deliver string, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	dropped, watched := nc.StatusChanged(nats.RECONNECTING), make(chan struct{})
	var lost bool
	go func() {
		defer close(watched)
		select {
		case <-dropped:
			lost = true
			cancel()
		case <-ctx.Done():
		}
	}()
	m, err := nc.RequestWithContext(ctx, to, body)
	for attempts := 0; errors.Is(err, nats.ErrNoResponders) && attempts < respondersAttemptsMax; attempts++ {
		_ = retry.Sleep(ctx, respondersPause) // if ctx has ended, the request fails
		m, err = nc.RequestWithContext(ctx, to, body)
	}
	cancel()
	<-watched
	nc.RemoveStatusListener(dropped)
	if err != nil && lost {
		return "", nats.ErrDisconnected
	}
	if err != nil || len(m.Data) == 0 {
		return "", err
	}
	var response struct {
		Deliver string              `json:"deliver_subject"`
		Error   *jetstream.APIError `json:"error"`
	}
	if err := json.Unmarshal(m.Data, &response); err != nil {
		return "", fmt.Errorf("read the server's response: %w", err)
	}
	if response.Error != nil {
		return "", response.Error
	}
	return response.Deliver, nil
}

// progressReader reports how much has been read.
type progressReader struct {
	from     io.Reader
	at       Progress
	progress func(Progress)
}

func (r *progressReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	if n > 0 {
		r.at.Done += uint64(n)
		r.progress(r.at)
	}
	return n, err
}
