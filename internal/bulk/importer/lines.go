package importer

import (
	"bytes"
	"context"
	"sync"

	"github.com/usher-audiences/usher/internal/source"
)

// Rows are converted in chunks of at most so many rows or bytes, of which chunksMax are under way.
const (
	chunkRowsMax  = 256
	chunkBytesMax = 1 << 20
	chunksMax     = 4
)

// chunk is consecutive rows of the source. Conversion replaces each object by its event.
type chunk struct {
	rows      []source.Row
	size      int
	converted sync.WaitGroup
}

func (ch *chunk) convert(columns *source.EventColumns) {
	for i := range ch.rows {
		if row := &ch.rows[i]; row.Bad == nil {
			row.Object, row.Bad = columns.Line(row.Object)
		}
	}
}

// eachLine calls visit, in order, with each row of the source as a line of an event log, or
// with the reason why it is none. The conversion is half the cost of reading, so it runs ahead,
// unless the import is throttled: it may share its cores with a node.
func (c *Config) eachLine(ctx context.Context, visit func(line []byte, bad error) error) error {
	var pending []*chunk
	defer func() {
		for _, ch := range pending {
			ch.converted.Wait()
		}
	}()
	next, ahead := &chunk{}, chunksMax
	if c.Rate > 0 {
		ahead = 0
	}
	advance := func(keep int) error {
		ch := next
		ch.converted.Go(func() { ch.convert(&c.Columns) })
		for pending, next = append(pending, ch), (&chunk{}); len(pending) > keep; pending = pending[1:] {
			pending[0].converted.Wait()
			for _, row := range pending[0].rows {
				if err := visit(row.Object, row.Bad); err != nil {
					return err
				}
			}
		}
		return nil
	}
	_, err := c.Source.Read(ctx, func(row source.Row) error {
		row.Object = bytes.Clone(row.Object) // the reader reuses it
		next.rows, next.size = append(next.rows, row), next.size+len(row.Object)
		if len(next.rows) < chunkRowsMax && next.size < chunkBytesMax {
			return nil
		}
		return advance(ahead)
	})
	if err != nil {
		return err
	}
	return advance(0)
}
