package jsclient

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

// When too many requests of one kind are queued, the server drops all of them. These concurrency limits stay
// well below its own.
const (
	// APIMax bounds the API requests in flight. The server allows 10,000 for all clients together.
	APIMax = 512

	recordsMax     = 256  // of the same 10,000
	directMax      = 1024 // their responses may be large
	transitionsMax = 4096 // the server allows 10,000 per stream
	snapshotsMax   = 1024
	appendsMax     = 1024
	longMax        = 2 // each keeps a stream's leader busy
	partsMax       = 8 // each may be as large as max_payload
)

// LongTimeout is the timeout of large requests, and of those whose duration grows with the stored data.
const LongTimeout = time.Minute

// recordsResendEvery is the pause between resends of a read from a stream's leader, for which a visitor or a whole
// partition may wait. With backoff, a read that is lost in an election of 9 s would be resent only after 16.
const recordsResendEvery = 2 * time.Second

// Client sends JetStream's requests on one NATS connection. It is safe for concurrent use.
//
// Each kind of request has its own [Requester], so that a burst of one kind takes no slot of another. The adaptive
// timeout is as short as a second, so it suits only callers that retry. Reads for which a command or a visitor
// waits are resent instead.
type Client struct {
	// These use the adaptive timeout, and send a request once.
	API         *Requester // short requests to JetStream's API
	Appends     *Requester // writes to logs and buckets
	Snapshots   *Requester // writes of snapshots
	Transitions *Requester // writes of transitions; its limit adapts to the server

	// These resend a request until [LongTimeout].
	Direct  *Requester // reads of records from any replica
	Records *Requester // reads of records from a stream's leader
	Parts   *Requester // reads and writes of messages that may be as large as max_payload

	reads *Requester // blocking reads
	long  *Requester // requests whose duration grows with the stored data

	nc  *nats.Conn
	req *requests

	pacedScans atomic.Int64 // that are running
	yielding   atomic.Int32 // calls of Yield that have not ended

	mu    sync.Mutex
	pulls map[*Pull]struct{} // under mu: those that have not been stopped
}

// New returns a client whose adaptive timeout is at most requestTimeout. The owner of nc must call
// [Client.Disconnected] and [Client.Reconnected] from the connection's handlers, and [Client.Close] at the end.
func New(nc *nats.Conn, requestTimeout time.Duration) (*Client, error) {
	req, err := newRequests(nc, requestTimeout)
	if err != nil {
		return nil, err
	}
	return newClient(nc, req, requestTimeout), nil
}

func newClient(nc *nats.Conn, req *requests, requestTimeout time.Duration) *Client {
	c := &Client{nc: nc, req: req, pulls: make(map[*Pull]struct{})}

	var adaptive requestPolicy
	c.API = c.newRequester(APIMax, adaptive)
	c.Appends = c.newRequester(appendsMax, adaptive)
	c.Snapshots = c.newRequester(snapshotsMax, adaptive)
	c.Transitions = c.newRequester(windowStart, adaptive)
	c.Transitions.limiter.window = &window{size: windowStart, sizeMax: transitionsMax}

	large := requestPolicy{limit: LongTimeout, resend: true}
	c.Direct = c.newRequester(directMax, large)
	c.Records = c.newRequester(recordsMax, requestPolicy{limit: LongTimeout, resend: true, every: recordsResendEvery})
	c.Parts = c.newRequester(partsMax, large)

	c.reads = c.Resending(2 * requestTimeout)
	c.long = c.newRequester(longMax, requestPolicy{limit: LongTimeout})
	return c
}

func (c *Client) newRequester(inFlightMax int, policy requestPolicy) *Requester {
	return &Requester{req: c.req, policy: policy, limiter: limiter{free: inFlightMax}}
}

// Resending returns a requester for work that must finish however slow the server is. It resends each
// request until the timeout. A caller that made no progress retries with twice the timeout.
func (c *Client) Resending(timeout time.Duration) *Requester {
	return c.newRequester(APIMax, requestPolicy{limit: timeout, resend: true})
}

// Unlimited returns a requester that sends each request at once, and so in order. The caller must bound them.
func (c *Client) Unlimited(timeout time.Duration) *Requester {
	return c.newRequester(math.MaxInt, requestPolicy{limit: timeout})
}

// Disconnected fails the requests in flight.
func (c *Client) Disconnected() { c.req.failAll(nats.ErrDisconnected) }

// Reconnected fails every [Pull], because messages may have been lost while the connection was down.
func (c *Client) Reconnected() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.pulls {
		p.fail(nats.ErrDisconnected)
	}
}

// Close fails the requests in flight, and stops the client's goroutine. It does not close the connection.
func (c *Client) Close() { c.req.close() }
