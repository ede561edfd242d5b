package source

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source/extsort"
)

// lineItem identifies the order of which a row may be one item.
type lineItem struct {
	order   string // the same for all rows of an order; "" if nothing suggests one
	content uint64 // a hash of the row if it has a messageId, and so may be repeated
}

// lineItem finds the order of a row whose fields are taken: by an order's id, else by the
// messageId, else by the time if a column is typical of items.
func (c *eventConverter) lineItem(r *eventRow) (lineItem, error) {
	if string(r.fields["type"]) != `"track"` {
		return lineItem{}, nil
	}
	var id, at jsontext.Value
	if c.MessageID != "" {
		id = r.fields["messageId"]
	} else if id = r.first("orderid", "ordernumber", "orderno", "invoiceid", "invoicenumber", "invoiceno", "transactionid"); id != nil && c.Items == "" {
		at = r.fields["timestamp"] // an order may be updated or shipped twice
	}
	switch {
	case id != nil:
	case c.Items != "":
		return lineItem{}, errors.New("it has no order id, by which --items joins rows (--id names its column)")
	case r.fields["messageId"] != nil:
		id = r.fields["messageId"]
	case r.first("quantity", "qty", "sku", "lineitemquantity", "lineitemsku") != nil:
		at = r.fields["timestamp"]
	}
	if id == nil && at == nil {
		return lineItem{}, nil
	}
	key := r.fields["userId"]
	if key == nil {
		key = r.fields["anonymousId"]
	}
	item := lineItem{order: string(bytes.Join([][]byte{key, r.fields["event"], id, at}, []byte{0}))}
	if messageID := r.fields["messageId"]; messageID != nil {
		item.content = hashOf(messageID) + hashOf(r.fields["properties"])
		for name, value := range r.columns {
			if !strings.EqualFold(name, "uuid_ts") && !strings.EqualFold(name, "loaded_at") { // a warehouse stamps each copy of an event
				item.content += hashOf([]byte(name), value)
			}
		}
	}
	return item, nil
}

// first returns the value of the first of some columns that has one, or nil.
func (r *eventRow) first(plainNames ...string) jsontext.Value {
	for _, plain := range plainNames {
		if name := r.names[plain]; name != "" {
			return r.columns[name]
		}
	}
	return nil
}

func hashOf(parts ...[]byte) uint64 {
	h := fnv.New64a()
	for _, part := range parts {
		_, _ = h.Write(part) // does not fail
	}
	return h.Sum64()
}

// ordersMax bounds the orders that a row is compared with.
const ordersMax = 1 << 17

// itemCheck finds two rows that may be items of one order.
type itemCheck struct {
	seen  map[uint64]seenItem // by the hash of the order
	found bool
}

type seenItem struct {
	row     int
	content uint64
}

// add returns the number of an earlier row of the same order, once for the whole source, or 0.
func (c *itemCheck) add(row int, item lineItem) int {
	if c.found || item.order == "" {
		return 0
	}
	if c.seen == nil || len(c.seen) == ordersMax {
		c.seen = make(map[uint64]seenItem)
	}
	order := hashOf([]byte(item.order))
	if other, ok := c.seen[order]; ok && (item.content == 0 || item.content != other.content) {
		c.found, c.seen = true, nil
		return other.row
	}
	c.seen[order] = seenItem{row, item.content}
	return 0
}

// itemJoiner makes one event of the rows of each order, wherever they are in the source.
type itemJoiner struct {
	list string // the property that lists the rows
	rows *extsort.Sorter
}

func (j *itemJoiner) add(row int, e *event) error {
	return j.rows.Add([]byte(e.item.order), binary.BigEndian.AppendUint64(nil, uint64(row)), e.line)
}

// order is the rows of one order.
type order struct {
	row   int       // the number of the first
	event members   // the first
	items []members // the properties of each
	size  int       // of all rows; items is cut short once that is over rowMax
}

// each emits the events. The list has every column. A column is also a property of the event
// unless it differs within some order of the source, so that a condition on an item's column
// cannot match only the orders with a single item.
func (j *itemJoiner) each(emit func(row int, line []byte, bad error) error) error {
	ofItems := map[string]bool{}
	err := j.eachOrder(func(o *order) error {
		o.shared(ofItems)
		return nil
	})
	if err != nil {
		return err
	}
	return j.eachOrder(func(o *order) error {
		if o.size > rowMax {
			return emit(o.row, nil, fmt.Errorf("the rows of its order have over %d bytes; does --id name the order's id?", rowMax))
		}
		properties := o.shared(ofItems)
		list := []byte{'['}
		for _, item := range o.items {
			list = append(append(list, encodeMembers(item)...), ',')
		}
		list[len(list)-1] = ']'
		properties[j.list] = list
		o.event["properties"] = encodeMembers(properties)
		return emit(o.row, encodeMembers(o.event), nil)
	})
}

// shared adds the columns that differ within the order to ofItems, and returns those that are not in it.
func (o *order) shared(ofItems map[string]bool) members {
	shared := members{}
	for _, item := range o.items {
		for name, value := range item {
			if other := shared[name]; other != nil && !bytes.Equal(other, value) {
				ofItems[name] = true
			}
			if shared[name] = value; ofItems[name] {
				delete(shared, name)
			}
		}
	}
	return shared
}

func (j *itemJoiner) eachOrder(visit func(*order) error) error {
	rows, err := j.rows.Sorted()
	if err != nil {
		return err
	}
	var o *order
	var current []byte
	for {
		key, value, err := rows.Next()
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if o != nil && (err != nil || !bytes.Equal(key, current)) {
			if err := visit(o); err != nil {
				return err
			}
			o = nil
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		row := objectOf(value[8:])
		if o == nil {
			o, current = &order{row: int(binary.BigEndian.Uint64(value)), event: row}, slices.Clone(key)
		}
		if o.size += len(value); o.size <= rowMax {
			o.items = append(o.items, objectOf(row["properties"]))
		}
	}
}
