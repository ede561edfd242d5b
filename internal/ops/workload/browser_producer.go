package workload

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// BrowserAccepted is the body of the response to an event that is stored and valid.
const BrowserAccepted = `{"success":true}` + "\n"

// browserConnections is the number of connections, and so bounds the requests in flight.
const browserConnections = 64

// browserRequest has Chromium's headers. It takes the credentials, the body's length and the body.
const browserRequest = "POST /v1/b HTTP/1.1\r\n" +
	"Host: gateway.example\r\n" +
	"Connection: keep-alive\r\n" +
	"Authorization: Basic %s\r\n" +
	"Content-Length: %d\r\n" +
	"Content-Type: text/plain\r\n" +
	"User-Agent: " + userAgent + "\r\n" +
	"sec-ch-ua: \"Not:A-Brand\";v=\"8\", \"Chromium\";v=\"156\"\r\n" +
	"sec-ch-ua-mobile: ?0\r\n" +
	"sec-ch-ua-platform: \"Linux\"\r\n" +
	"Accept: */*\r\n" +
	"Origin: https://shop.example\r\n" +
	"Sec-Fetch-Site: cross-site\r\n" +
	"Sec-Fetch-Mode: cors\r\n" +
	"Sec-Fetch-Dest: empty\r\n" +
	"Referer: https://shop.example/\r\n" +
	"Accept-Encoding: gzip, deflate, br, zstd\r\n" +
	"Accept-Language: en-US,en;q=0.9\r\n" +
	"\r\n%s"

// Browser is a producer that sends each event of [ShortVisits] in an HTTP request of its own, as analytics.js does.
// It keeps its connections open, as a load balancer does, and does not retry. It writes to them directly, because
// an [http.Client] would take much of the CPU from the system that is measured.
type Browser struct {
	address, writeKey string

	events  chan Event
	pending sync.WaitGroup // the events without a response
	workers sync.WaitGroup
	ctx     context.Context //nolint:containedctx // ends with the first failure, or with Close
	fail    context.CancelCauseFunc
}

// NewBrowser returns a producer for a gateway's host and port, which works until ctx ends. The caller must close it.
func NewBrowser(ctx context.Context, address, writeKey string) *Browser {
	b := &Browser{address: address, writeKey: writeKey, events: make(chan Event)}
	b.ctx, b.fail = context.WithCancelCause(ctx)
	for range browserConnections {
		b.workers.Go(b.work)
	}
	return b
}

// Send implements [Producer].
func (b *Browser) Send(_ context.Context, e Event) error {
	b.pending.Add(1)
	b.events <- e
	return context.Cause(b.ctx)
}

// Flush implements [Producer].
func (b *Browser) Flush(context.Context) error {
	b.pending.Wait()
	return context.Cause(b.ctx)
}

// Close closes the connections.
func (b *Browser) Close() {
	b.fail(nil)
	close(b.events)
	b.workers.Wait()
}

// browserConn is one worker's connection. It opens with the first event, because a gateway closes an unused one.
type browserConn struct {
	conn      net.Conn
	responses *bufio.Reader
	body      []byte // reused
}

func (b *Browser) work() {
	var c browserConn
	for e := range b.events {
		if err := b.post(&c, e); err != nil {
			b.fail(fmt.Errorf("send an event: %w", err))
		}
		b.pending.Done()
	}
}

func (b *Browser) post(c *browserConn, e Event) error {
	if c.conn == nil {
		conn, err := new(net.Dialer).DialContext(b.ctx, "tcp", b.address)
		if err != nil {
			return err
		}
		context.AfterFunc(b.ctx, func() { _ = conn.Close() })
		c.conn, c.responses = conn, bufio.NewReader(conn)
	}
	now := time.Now()
	if err := c.conn.SetDeadline(now.Add(ackWaitMax)); err != nil {
		return err
	}
	c.body = appendBrowserBody(c.body[:0], e, b.writeKey, now)
	credentials := base64.StdEncoding.EncodeToString([]byte(b.writeKey + ":"))
	if _, err := fmt.Fprintf(c.conn, browserRequest, credentials, len(c.body), c.body); err != nil {
		return err
	}
	response, err := http.ReadResponse(c.responses, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // it has been read
	body, err := io.ReadAll(response.Body)
	if err == nil && string(body) != BrowserAccepted {
		err = fmt.Errorf("the gateway responded with status %d: %s", response.StatusCode, body)
	}
	return err
}
