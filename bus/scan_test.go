package bus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/internal/testutil"
)

const scannedStream = "SCANNED"

// scanner passes the sequences of scannedStream, whose last is end, to visit.
type scanner func(ctx context.Context, c *Conn, end uint64, visit func(seq uint64) error) error

// eachScanner runs a subtest for each reader of whole streams. Its connection is of another account than the stream,
// as an operator's is. The stream has the given messages.
func eachScanner(t *testing.T, messages []nats.Msg, test func(*testing.T, *Conn, scanner)) {
	s := serveTwoAccounts(t)
	connect := func(t *testing.T, user string) *Conn {
		c, err := Connect(t.Context(), Config{InProcess: s, User: user, Password: user})
		testutil.Must(t, err)
		t.Cleanup(c.Close)
		return c
	}
	owner := connect(t, "owner")
	_, err := owner.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: scannedStream, Storage: jetstream.MemoryStorage})
	testutil.Must(t, err)
	for i := range messages {
		messages[i].Subject = scannedStream
		_, err := owner.js.PublishMsg(t.Context(), &messages[i])
		testutil.Must(t, err)
	}
	for name, read := range map[string]scanner{
		"Scan": func(ctx context.Context, c *Conn, _ uint64, visit func(uint64) error) error {
			return c.Scan(ctx, scannedStream, Range{Since: 1}, func(m *jetstream.RawStreamMsg) error { return visit(m.Sequence) })
		},
		"CopyAfter": func(ctx context.Context, c *Conn, end uint64, visit func(uint64) error) error {
			return c.CopyAfter(ctx, scannedStream, 0, end, func(m Stored) error { return visit(m.Seq) })
		},
		"ScanTo": func(ctx context.Context, c *Conn, end uint64, visit func(uint64) error) error {
			return c.client.ScanTo(ctx, scannedStream, end, func(_ *nats.Msg, meta jsclient.Metadata) error { return visit(meta.Seq) })
		},
	} {
		t.Run(name, func(t *testing.T) { test(t, connect(t, "guest"), read) })
	}
}

func serveTwoAccounts(t *testing.T) *server.Server {
	options := &server.Options{DontListen: true, NoSigs: true, JetStream: true, StoreDir: t.TempDir()}
	testutil.Must(t, options.ProcessConfigString(`accounts {
		OWNER {jetstream: enabled, users: [{user: owner, password: owner}], exports: [{service: "$JS.API.>", response_type: stream}]}
		GUEST {users: [{user: guest, password: guest}], imports: [{service: {account: OWNER, subject: "$JS.API.>"}}]}
	}`))
	s, err := server.NewServer(options)
	testutil.Must(t, err)
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(testutil.Timeout) {
		t.Fatal("the server did not start")
	}
	return s
}

func filledMessages(n int) []nats.Msg { return slices.Repeat([]nats.Msg{{Data: []byte("x")}}, n) }

func TestScanEndsWithItsCallbacksError(t *testing.T) {
	t.Parallel()
	eachScanner(t, filledMessages(3), func(t *testing.T, c *Conn, read scanner) {
		var got []uint64
		err := read(t.Context(), c, 3, func(seq uint64) error {
			got = append(got, seq)
			if seq == 2 {
				return nats.ErrTimeout // from a consumer, it would be retried
			}
			return nil
		})
		if want := []uint64{1, 2}; !errors.Is(err, nats.ErrTimeout) || !slices.Equal(got, want) {
			t.Errorf("got %v, %v; want %v, %v", got, err, want, nats.ErrTimeout)
		}
	})
}

func TestScanResumesAfterALostConsumer(t *testing.T) {
	t.Parallel()
	const end = jsclient.PullMax + 10 // more than the first consumer has been asked for
	eachScanner(t, filledMessages(end), func(t *testing.T, c *Conn, read scanner) {
		var last uint64
		err := read(t.Context(), c, end, func(seq uint64) error {
			if seq != last+1 {
				return fmt.Errorf("got message %d, want %d", seq, last+1)
			}
			last = seq
			if seq > 1 {
				return nil
			}
			return deleteConsumers(t.Context(), c)
		})
		if err != nil || last != end {
			t.Errorf("got %d messages and %v, want %d", last, err, end)
		}
	})
}

// deleteConsumers deletes the consumers of scannedStream, which must have one.
func deleteConsumers(ctx context.Context, c *Conn) error {
	stream, err := c.js.Stream(ctx, scannedStream)
	if err != nil {
		return err
	}
	deleted := 0
	for name := range stream.ConsumerNames(ctx).Name() {
		if stream.DeleteConsumer(ctx, name) == nil { // that of an earlier scan may be gone already
			deleted++
		}
	}
	if deleted == 0 {
		return errors.New("no consumer was deleted")
	}
	return nil
}

func TestScanPassesEmptyMessagesOfAnotherAccount(t *testing.T) {
	t.Parallel()
	data := []byte("x")
	messages := []nats.Msg{{}, {Data: data}, {}, {}, {Header: nats.Header{"A": {"b"}}}, {Data: data}, {}}
	withoutRetries := func(ctx context.Context, c *Conn, end uint64, visit func(uint64) error) error {
		return c.client.Scan(ctx, &jsclient.Scan{Stream: scannedStream, End: end}, func(_ *nats.Msg, meta jsclient.Metadata) error { return visit(meta.Seq) })
	}
	eachScanner(t, messages, func(t *testing.T, c *Conn, withRetries scanner) {
		for _, read := range []scanner{withoutRetries, withRetries} { // a retry would hide a consumer that fell silent
			var got []uint64
			err := read(t.Context(), c, 7, func(seq uint64) error {
				got = append(got, seq)
				return nil
			})
			if want := []uint64{1, 2, 3, 4, 5, 6, 7}; err != nil || !slices.Equal(got, want) {
				t.Fatalf("got %v, %v; want %v", got, err, want)
			}
		}
	})
}
