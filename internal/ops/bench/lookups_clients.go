package bench

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/usher-audiences/usher/internal/ops/workload"
)

// lookupClient sends one request at a time, and does not retry.
type lookupClient interface {
	// roundTrip returns the body of a successful response, which is valid until the next call.
	roundTrip(target, body string) ([]byte, error)
	close()
}

// connectClients returns [LookupsInFlight] clients. The caller must close them.
func (s *lookupSite) connectClients(kind *lookupKind) ([]lookupClient, error) {
	var clients []lookupClient
	for i := range LookupsInFlight {
		switch {
		case kind.addresses != nil:
			c, err := dialHTTP(s.in.ctx, kind.addresses[i%len(kind.addresses)], kind.token)
			if err != nil {
				closeClients(clients)
				return nil, err
			}
			clients = append(clients, c)
		case kind.baseline:
			clients = append(clients, natsClient{s.in.ctx, s.constantConn})
		default:
			clients = append(clients, natsClient{s.in.ctx, s.subscriber})
		}
	}
	return clients, nil
}

func closeClients(clients []lookupClient) {
	for _, c := range clients {
		c.close()
	}
}

// natsClient shares its connection, as the goroutines of a backend do.
type natsClient struct {
	ctx context.Context
	nc  *nats.Conn
}

func (c natsClient) roundTrip(subject, body string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(c.ctx, stallMax)
	defer cancel()
	m, err := c.nc.RequestWithContext(ctx, subject, []byte(body))
	if err != nil {
		return nil, fmt.Errorf("request %s: %w", subject, err)
	}
	if failure := m.Header.Get(micro.ErrorHeader); failure != "" {
		return nil, fmt.Errorf("request %s: %s", subject, failure)
	}
	return m.Data, nil
}

func (natsClient) close() {}

// httpClient writes to its connection directly, because an [http.Client] would take much of the CPU from the system
// that is measured.
type httpClient struct {
	conn      net.Conn
	token     string
	responses *bufio.Reader
	body      bytes.Buffer
}

// lookupPost takes the path, the token, the body's length and the body.
const lookupPost = "POST %s HTTP/1.1\r\n" +
	"Host: localhost\r\n" +
	"Authorization: Bearer %s\r\n" +
	"Content-Type: application/json\r\n" +
	"Content-Length: %d\r\n" +
	"\r\n%s"

func dialHTTP(ctx context.Context, address, token string) (*httpClient, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &httpClient{conn: conn, token: token, responses: bufio.NewReaderSize(conn, 64<<10)}, nil
}

func (c *httpClient) roundTrip(path, body string) ([]byte, error) {
	if err := c.conn.SetDeadline(time.Now().Add(stallMax)); err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintf(c.conn, lookupPost, path, c.token, len(body), body); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(c.responses, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close() //nolint:errcheck // it has been read
	c.body.Reset()
	if _, err := c.body.ReadFrom(response.Body); err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("POST %s: status %d: %s", path, response.StatusCode, &c.body)
	}
	return c.body.Bytes(), nil
}

func (c *httpClient) close() { _ = c.conn.Close() }

// pacedLookups is a [workload.Producer] that sends the next look-up in place of each event.
type pacedLookups struct {
	kind     *lookupKind
	free     chan lookupClient
	sent     int
	answered []time.Time // by request; complete after Flush

	running sync.WaitGroup
	failed  sync.Once
	err     error
}

func newPacedLookups(kind *lookupKind, clients []lookupClient, count int) *pacedLookups {
	p := &pacedLookups{kind: kind, free: make(chan lookupClient, len(clients)), answered: make([]time.Time, count)}
	for _, c := range clients {
		p.free <- c
	}
	return p
}

// Send implements [workload.Producer].
func (p *pacedLookups) Send(context.Context, workload.Event) error {
	c, n := <-p.free, p.sent
	p.sent++
	p.running.Go(func() {
		if err := p.kind.lookUp(c, n); err != nil {
			p.failed.Do(func() { p.err = err })
		}
		p.answered[n] = time.Now()
		p.free <- c
	})
	return nil
}

// Flush implements [workload.Producer].
func (p *pacedLookups) Flush(context.Context) error {
	p.running.Wait()
	return p.err
}
