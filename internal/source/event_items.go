package source

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/usher-audiences/usher/internal/source/extsort"
)

// lineItem identifies the order of which a row may be one item.
type lineItem struct {
	order   string // the same for all rows of an order; "" if nothing suggests one
	hasID   bool   // the row has an order's id or a messageId
	content uint64 // a hash of the row if it has a messageId, and so may be repeated
}

// lineItem finds the order of a row whose fields are taken: by an order's id, else by the
// messageId, else by the time if a column is typical of items.
func (c *eventConverter) lineItem(r *eventRow) (lineItem, error) {
	if string(r.fields["type"]) != `"track"` {
		return lineItem{}, nil
	}
	var id, at jsontext.Value
	if c.MessageID != "" && c.MessageID != noColumn {
		id = r.fields["messageId"]
	} else {
		id = r.first("orderid", "ordernumber", "orderno", "invoiceid", "invoicenumber", "invoiceno", "transactionid")
		if id != nil && c.Items == "" {
			at = r.fields["timestamp"] // an order may be updated or shipped twice
		}
	}
	switch {
	case id != nil:
	case c.Items != "":
		return lineItem{}, errors.New("it has no order id, by which --items joins rows (--id names its column)")
	case hasValue(r.fields["messageId"]):
		id = r.fields["messageId"]
	case r.first("quantity", "qty", "sku", "lineitemquantity", "lineitemsku") != nil:
		at = r.fields["timestamp"]
	}
	if id == nil && at == nil {
		return lineItem{}, nil
	}
	item := lineItem{order: string(bytes.Join([][]byte{r.key(), r.fields["event"], id, at}, []byte{0})), hasID: hasValue(id)}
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

func (r *eventRow) key() jsontext.Value {
	if key := r.fields["userId"]; key != nil {
		return key
	}
	return r.fields["anonymousId"]
}

// identity holds the hashes by which a row is compared with others.
type identity struct {
	occurrence
	id uint64 // of the key and the messageId; 0 without a messageId
	// guessed is the messageId's column, if its name often means something else.
	guessed string
}

type occurrence struct {
	name uint64 // of the key, the call type and the event's name
	time uint64
}

func (c *eventConverter) identity(r *eventRow) (i identity) {
	key := r.key()
	i.occurrence = occurrence{hashOf(key, r.fields["type"], r.fields["event"], r.fields["name"]), hashOf(r.fields["timestamp"])}
	if id := r.fields["messageId"]; hasValue(id) {
		i.id = hashOf(key, id)
	}
	if c.MessageID == "" && r.names["messageid"] == "" {
		i.guessed = cmp.Or(r.names["eventid"], r.names["id"])
	}
	return i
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
	h := xxhash.New()
	for _, part := range parts {
		_, _ = h.Write(part) // does not fail
	}
	return h.Sum64()
}

// recentMax bounds the ids and orders that a row is compared with.
const recentMax = 1 << 17

// remember returns the value of the first recent row with a hash, and whether that is an earlier row.
func remember[T any](recent map[uint64]T, hash uint64, value T) (first T, again bool) {
	first, again = recent[hash]
	if again {
		return first, true
	}
	if len(recent) == recentMax {
		clear(recent)
	}
	recent[hash] = value
	return value, false
}

// checkID reports whether a row's id is doubtful, because an earlier row has it with another time or name.
// Rows that differ only in time still count once: so do retries, and an import cannot be undone.
func (s *eventStream) checkID(at Place, e *event) bool {
	own := &e.identity
	if own.id == 0 {
		return false
	}
	first, _ := remember(s.ids, own.id, own.occurrence)
	if s.isLog && first.name != own.name { // an import compares the names too, but a node only the ids
		call := objectOf(e.line)
		call["messageId"] = fmt.Appendf(nil, `"%x-%x"`, own.id, own.name)
		e.line = encodeMembers(call)
	}
	if first == own.occurrence || own.guessed == "" || s.joiner != nil {
		return false
	}
	s.table.warnAt(at, "id", "an earlier row of this user has the same %s with another time or name, and rows with the same user, name and id count once; "+
		"pass --id - if the column does not identify an event, and --id %s if it does", own.guessed, flagName(own.guessed))
	return true
}

// checkItem warns of a row that may be an item of an earlier row's order.
func (s *eventStream) checkItem(at Place, e *event) {
	// Some shops export an order's id only with its first item.
	isItem := !e.untimed && e.identity.occurrence == s.previous && e.item.hasID != s.previousHadID
	s.previous, s.previousHadID = e.identity.occurrence, e.item.hasID
	if e.item.order != "" && !s.table.warned["items"] {
		content, again := remember(s.orders, xxhash.Sum64String(e.item.order), e.item.content)
		mayDiffer := content == 0 || content != e.item.content
		if again && mayDiffer {
			isItem = true
		}
	}
	if isItem && !s.table.warned["items"] && (!s.Offline || suggestsOrder(e.line)) {
		s.table.warnAt(at, "items", "this row and an earlier one may be line items of one order, but each row is read as an event, and only one of those with the same id counts; "+
			"--items products joins the rows of an order into one event with the list products, and --id names the column that they share")
	}
}

var orderWord = regexp.MustCompile(`(?i)order|purchase|invoice|transaction|line.?item|product|sku|quantity|qty|price|total|amount`)

// suggestsOrder reports whether the name of an event, or of a property that it has, is typical of an order.
func suggestsOrder(event []byte) bool {
	for name, value := range Members(valueAt(event, "properties")) {
		if hasValue(value) && orderWord.Match(name) {
			return true
		}
	}
	return orderWord.Match(valueAt(event, "event"))
}

// itemJoiner makes one event of the rows of each order, wherever they are in the source.
type itemJoiner struct {
	list string // the property that lists the rows
	rows *extsort.Sorter
}

// order is the rows of one order.
type order struct {
	at    Place     // of the first
	event members   // the first
	items []members // the properties of each
	size  int       // of all rows; items is cut short once that is over RowMax
}

// each emits the events. The list has every column. A column is also a property of the event
// unless it differs within some order of the source, so that a condition on an item's column
// cannot match only the orders with a single item.
func (j *itemJoiner) each(emit func(at Place, line []byte, bad error) error) error {
	ofItems := map[string]bool{}
	err := j.eachOrder(func(o *order) error {
		o.shared(ofItems)
		return nil
	})
	if err != nil {
		return err
	}
	return j.eachOrder(func(o *order) error {
		if o.size > RowMax {
			return emit(o.at, nil, fmt.Errorf("the rows of its order have over %d bytes; does --id name the order's id?", RowMax))
		}
		properties := o.shared(ofItems)
		list := []byte{'['}
		for _, item := range o.items {
			list = append(append(list, encodeMembers(item)...), ',')
		}
		list[len(list)-1] = ']'
		properties[j.list] = list
		o.event["properties"] = encodeMembers(properties)
		return emit(o.at, encodeMembers(o.event), nil)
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
			shared[name] = value
			if ofItems[name] {
				delete(shared, name)
			}
		}
	}
	return shared
}

func (j *itemJoiner) eachOrder(visit func(*order) error) error {
	var o *order
	var current []byte
	err := j.rows.Each(func(key, value []byte) (err error) {
		at, line := cutPlace(value)
		row := objectOf(line)
		if !bytes.Equal(key, current) {
			if o != nil {
				err = visit(o)
			}
			o, current = &order{at: at, event: row}, slices.Clone(key)
		}
		o.size += len(line)
		if o.size <= RowMax {
			o.items = append(o.items, objectOf(row["properties"]))
		}
		return err
	})
	if err != nil || o == nil {
		return err
	}
	return visit(o)
}
