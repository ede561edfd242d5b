package logform

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

// The attempts of a read outlast the election of a leader.
const (
	readTimeout     = 5 * time.Second
	readPause       = 500 * time.Millisecond
	readAttemptsMax = 12
)

// Fetch is [Cache.Load] from the bucket's leader. It needs an operator's permissions.
func (c *Cache) Fetch(ctx context.Context, nc *nats.Conn) error {
	return c.Load(func() ([]byte, error) {
		for attempt := 1; ; attempt++ {
			data, err := readHead(ctx, nc)
			if err == nil || attempt == readAttemptsMax || nc.IsClosed() || retry.Sleep(ctx, readPause) != nil {
				return data, err
			}
		}
	})
}

func readHead(ctx context.Context, nc *nats.Conn) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	const bucket = subject.BucketDefinitions
	m, err := leader.Get(ctx, nc, "KV_"+bucket, leader.Query{Last: "$KV." + bucket + "." + HeadKey})
	if m == nil {
		return nil, err
	}
	return m.Data, nil
}
