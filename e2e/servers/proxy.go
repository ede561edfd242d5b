package servers

import (
	"bufio"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

// Direction is one of the two ways through a Proxy.
type Direction int

// The directions.
const (
	Upstream   Direction = iota // from the client to the server
	Downstream                  // from the server to the client
)

// Fault describes how a Proxy disturbs one direction. The zero value forwards normally.
type Fault struct {
	// Stalled holds all bytes back. None are lost: they arrive when the fault is lifted, as after a network
	// outage.
	Stalled bool
	// Delay is added to the time that each byte takes.
	Delay time.Duration
	// BytesPerSecond limits the rate; 0 is unlimited.
	BytesPerSecond int
	// Lose drops the messages for which it returns true, and those alone. It
	// is called in order, on one goroutine per connection, and has no effect
	// with TLS or between servers.
	Lose func(*Message) bool
}

// Proxy injects network faults in front of one server. Tests get one from a [Cluster]; the zero value is
// unusable. It is safe for concurrent use.
type Proxy struct {
	listener net.Listener
	target   string
	content  content
	pumps    sync.WaitGroup

	mu      sync.Mutex
	faults  [2]Fault
	refuses bool
	watcher func(Direction, *Message)
	changed chan struct{} // closed when faults or refuses change, or it ends
	ended   bool
	conns   map[net.Conn]struct{}
}

// content says whether a proxy can tell messages apart.
type content int

const (
	opaque   content = iota
	messages         // of the client protocol
)

func newProxy(t testing.TB, target string, c content) *Proxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{listener: listener, target: target, content: c, changed: make(chan struct{}), conns: make(map[net.Conn]struct{})}
	p.pumps.Go(p.accept)
	t.Cleanup(p.close)
	return p
}

// Address is where clients of the proxy connect, as host:port.
func (p *Proxy) Address() string { return p.listener.Addr().String() }

// Set replaces the fault of one direction.
func (p *Proxy) Set(d Direction, f Fault) {
	p.change(func() { p.faults[d] = f })
}

// Watch has see called with each message when the proxy reads it, whatever the faults. Calls are concurrent.
// There are none with TLS or between servers.
func (p *Proxy) Watch(see func(Direction, *Message)) {
	p.change(func() { p.watcher = see })
}

// Cut silently stalls both directions, as if the cable were pulled. New connections are accepted, and stall
// too.
func (p *Proxy) Cut() {
	p.change(func() { p.faults = [2]Fault{{Stalled: true}, {Stalled: true}} })
}

// Refuse closes every connection, and closes new ones at once, as if the server were down.
func (p *Proxy) Refuse() {
	p.change(func() { p.refuses = true })
	p.Reset()
}

// Reset closes every connection, dropping the bytes in flight. New connections work.
func (p *Proxy) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		discard(c)
	}
}

// Heal ends every fault, including Cut and Refuse. Stalled bytes are then delivered.
func (p *Proxy) Heal() {
	p.change(func() { p.faults, p.refuses = [2]Fault{}, false })
}

func (p *Proxy) change(apply func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	apply()
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *Proxy) close() {
	_ = p.listener.Close() // it fails only if it is closed
	p.change(func() { p.ended = true })
	p.Reset()
	p.pumps.Wait()
}

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return // closed
		}
		p.pumps.Go(func() { p.connect(client) })
	}
}

// connect carries one connection until either side ends it.
func (p *Proxy) connect(client net.Conn) {
	if !p.track(client) {
		return
	}
	defer p.untrack(client)
	server, err := net.Dial("tcp", p.target)
	if err != nil || !p.track(server) {
		return
	}
	defer p.untrack(server)
	var both sync.WaitGroup
	both.Go(func() { p.pump(Upstream, client, server) })
	p.pump(Downstream, server, client)
	both.Wait()
}

// track registers a connection, unless connections are refused.
func (p *Proxy) track(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refuses || p.ended {
		discard(c)
		return false
	}
	p.conns[c] = struct{}{}
	return true
}

func (p *Proxy) untrack(c net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
	discard(c)
}

// discard closes with a reset, so that the other side knows at once.
func discard(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close() // it fails only if it is closed
}

const (
	chunkMax = 64 << 10
	// inFlightMax is how many chunks may wait out a delay. Beyond it the
	// sender is held up, as by a full window.
	inFlightMax = 256
)

// chunk is some bytes of one direction, with their arrival time.
type chunk struct {
	data []byte
	at   time.Time
}

// pump forwards one direction. When it ends it ends the whole connection.
func (p *Proxy) pump(d Direction, from, to net.Conn) {
	chunks := make(chan chunk, inFlightMax)
	gone := make(chan struct{})
	var reading sync.WaitGroup
	reading.Go(func() {
		defer close(chunks)
		next := p.reader(d, from)
		for {
			data, err := next()
			if err != nil {
				return
			}
			select {
			case chunks <- chunk{data, time.Now()}:
			case <-gone:
				return
			}
		}
	})
	for c := range chunks {
		if !p.wait(d, c, gone) {
			break
		}
		if _, err := to.Write(c.data); err != nil {
			break
		}
	}
	close(gone)
	discard(from)
	discard(to)
	reading.Wait()
}

// reader returns a function that reads the next bytes of one direction.
func (p *Proxy) reader(d Direction, from net.Conn) func() ([]byte, error) {
	if p.content == opaque {
		return func() ([]byte, error) {
			buffer := make([]byte, chunkMax)
			n, err := from.Read(buffer)
			if n > 0 {
				err = nil // the next read returns it again
			}
			return buffer[:n], err
		}
	}
	frames := bufio.NewReaderSize(from, chunkMax)
	return func() ([]byte, error) { return p.frames(d, frames) }
}

// frames reads the buffered messages, whole, and omits those that the fault drops.
func (p *Proxy) frames(d Direction, r *bufio.Reader) ([]byte, error) {
	var data []byte
	for {
		m, err := readMessage(r)
		if err != nil {
			if len(data) > 0 && errors.Is(err, io.EOF) {
				return data, nil
			}
			return data, err
		}
		if p.passes(d, m) {
			data = append(data, m.raw...)
		}
		if r.Buffered() == 0 || len(data) >= chunkMax {
			return data, nil
		}
	}
}

// passes shows a message to the watcher, and reports whether it is to be forwarded.
func (p *Proxy) passes(d Direction, m *Message) bool {
	p.mu.Lock()
	see, lose := p.watcher, p.faults[d].Lose
	p.mu.Unlock()
	if see != nil {
		see(d, m)
	}
	return lose == nil || !lose(m)
}

func (p *Proxy) fault(d Direction) (Fault, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.faults[d], p.changed
}

// wait returns when the chunk may be forwarded; false if it will never be.
func (p *Proxy) wait(d Direction, c chunk, gone <-chan struct{}) bool {
	begun := time.Now()
	for {
		f, changed := p.fault(d)
		p.mu.Lock()
		ended := p.ended
		p.mu.Unlock()
		if ended {
			return false
		}
		left := time.Until(c.at.Add(f.Delay))
		if f.BytesPerSecond > 0 {
			left = max(left, time.Until(begun.Add(time.Duration(len(c.data))*time.Second/time.Duration(f.BytesPerSecond))))
		}
		if !f.Stalled && left <= 0 {
			return true
		}
		var due <-chan time.Time // never, while it is stalled
		if !f.Stalled {
			due = time.After(left)
		}
		select {
		case <-due:
		case <-changed:
		case <-gone:
			return false
		}
	}
}
