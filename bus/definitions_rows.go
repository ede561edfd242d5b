package bus

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"weak"

	"github.com/klauspost/compress/s2"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/model"
)

// A model's rows are in the definitions' bucket, under the name of the load that stored them:
//
//	rows.product.<load>.1, .2, ...   the load's changes, compressed and cut into parts
//	rows.product.<load>.chain        the loads whose changes, in order, give the table
//
// Suppose that load A stored the whole table, and B and C each changed a few prices. The chain of C is then A, B, C.
// A node that has B's table reads only C's parts, and a node that starts reads all three.

const (
	rowsKey  = "rows."
	chainKey = "chain"
	// rowsPartBytes leaves room in a server's default max_payload for a read's base64.
	rowsPartBytes = 256 << 10
	// chainMax is the most loads in a chain. The next one stores the whole table.
	chainMax = 100
)

// errRowsMissing says that a record of a version's rows is not in the bucket.
var errRowsMissing = errors.New("its rows are no longer stored")

// storedLoad names the records of one load.
type storedLoad struct{ model, name string }

// newStoredLoad names a load after its time and its stored size. So a list of subjects is enough to clean the bucket
// and to enforce its limit.
func newStoredLoad(modelName string, at time.Time, size int) storedLoad {
	return storedLoad{model: modelName, name: fmt.Sprintf("%d-%d-%s", at.Unix(), size, rand.Text()[:10])}
}

func (l storedLoad) key(part string) string { return rowsKey + l.model + "." + l.name + "." + part }

func (l storedLoad) time() time.Time { return time.Unix(l.number(0), 0) }
func (l storedLoad) size() int64     { return l.number(1) }

// number returns a field of the name, or 0 if it has none.
func (l storedLoad) number(i int) int64 {
	fields := strings.Split(l.name, "-")
	if i >= len(fields) {
		return 0
	}
	n, _ := strconv.ParseInt(fields[i], 10, 64)
	return n
}

// link is one load of a chain.
type link struct {
	Load  string `json:"load"`
	Parts int    `json:"parts"`
	Bytes int    `json:"bytes"` // before compression
}

// chain lists the loads that give a version's rows. The first has a whole table.
type chain []link

// admits reports whether a chain may grow by some changes, after which the table has a size.
func (c chain) admits(changeBytes, tableBytes int) bool {
	if len(c) == 0 || len(c) >= chainMax {
		return false
	}
	for _, l := range c[1:] {
		changeBytes += l.Bytes
	}
	return changeBytes <= tableBytes
}

// storedLoads lists the loads that have records in the bucket, with or without a revision.
func (d *Definitions) storedLoads(ctx context.Context) ([]storedLoad, error) {
	prefix := definitionSubject(rowsKey)
	subjects, err := d.conn.listSubjects(ctx, bucketStream(subject.BucketDefinitions), prefix+"*.*.*")
	if err != nil {
		return nil, fmt.Errorf("list the models' rows: %w", err)
	}
	var loads []storedLoad
	for _, subj := range subjects {
		tokens := strings.Split(strings.TrimPrefix(subj, prefix), ".")
		loads = append(loads, storedLoad{model: tokens[0], name: tokens[1]})
	}
	return slices.Compact(loads), nil
}

func compressChanges(encoded []byte) ([]byte, error) {
	var packed bytes.Buffer
	w := s2.NewWriter(&packed, s2.WriterConcurrency(1))
	_, err := w.Write(encoded)
	err = errors.Join(err, w.Close())
	return packed.Bytes(), err
}

// storeRows stores a load's parts, and then its chain. It sends one part at a time, so that live writes on the same
// connection wait for no more than that.
func (d *Definitions) storeRows(ctx context.Context, l storedLoad, earlier chain, encodedBytes int, packed []byte) error {
	own := link{Load: l.name, Bytes: encodedBytes}
	for part := range slices.Chunk(packed, rowsPartBytes) {
		own.Parts++
		if err := d.conn.storeWithRetry(ctx, jsclient.Expecting(definitionSubject(l.key(strconv.Itoa(own.Parts))), part, 0)); err != nil {
			return err
		}
	}
	data, err := json.Marshal(slices.Concat(earlier, chain{own}))
	if err != nil {
		return err
	}
	return d.conn.storeWithRetry(ctx, jsclient.Expecting(definitionSubject(l.key(chainKey)), data, 0))
}

func (d *Definitions) purgeRows(ctx context.Context, l storedLoad) error {
	_, err := d.conn.client.Purge(ctx, bucketStream(subject.BucketDefinitions), definitionSubject(l.key("*")), 0)
	return err
}

func (d *Definitions) getRows(ctx context.Context, key string) ([]byte, error) {
	m, err := d.get(ctx, key)
	if err != nil {
		return nil, err
	}
	if m == nil {
		return nil, fmt.Errorf("%w (%s)", errRowsMissing, key)
	}
	return m.Data, nil
}

func (d *Definitions) readChain(ctx context.Context, l storedLoad) (chain, error) {
	data, err := d.getRows(ctx, l.key(chainKey))
	if err != nil {
		return nil, err
	}
	var links chain
	if err := json.Unmarshal(data, &links); err != nil {
		return nil, fmt.Errorf("%s: %w", l.key(chainKey), err)
	}
	return links, nil
}

func (d *Definitions) readChanges(ctx context.Context, l storedLoad, of link) ([]model.Change, error) {
	var parts []io.Reader
	for n := 1; n <= of.Parts; n++ {
		part, err := d.getRows(ctx, l.key(strconv.Itoa(n)))
		if err != nil {
			return nil, err
		}
		parts = append(parts, bytes.NewReader(part))
	}
	encoded := make([]byte, of.Bytes)
	if _, err := io.ReadFull(s2.NewReader(io.MultiReader(parts...)), encoded); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", l.key("*"), err)
	}
	return model.DecodeChanges(encoded)
}

// Rows returns a model's table in a revision. It is empty before the model's first load, and if the revision has no
// such model. Versions that one connection reads share their unchanged rows.
func (d *Definitions) Rows(ctx context.Context, m *Manifest, name string) (*model.Table, error) {
	stored, _ := m.Model(name)
	if stored.Load == "" {
		return nil, nil //nolint:nilnil // nil is the empty table
	}
	table, err := d.readTable(ctx, storedLoad{model: name, name: stored.Load})
	if err != nil {
		return nil, fmt.Errorf("model %s of revision %d: %w", name, m.Revision, err)
	}
	return table, nil
}

// tables returns the tables of all models of a revision.
func (d *Definitions) tables(ctx context.Context, m *Manifest) (model.Tables, error) {
	tables := make(model.Tables, len(m.Models))
	for _, stored := range m.Models {
		table, err := d.Rows(ctx, m, stored.Name)
		if err != nil {
			return nil, err
		}
		tables[stored.Name] = table
	}
	return tables, nil
}

func (d *Definitions) readTable(ctx context.Context, l storedLoad) (*model.Table, error) {
	cache := &d.conn.tables
	if table := cache.find(l); table != nil {
		return table, nil
	}
	cache.reading.Lock()
	defer cache.reading.Unlock()
	if table := cache.find(l); table != nil {
		return table, nil
	}
	links, err := d.readChain(ctx, l)
	if err != nil {
		return nil, err
	}
	table, missing := cache.latestOf(l.model, links)
	fromScratch := table == nil
	for _, next := range missing {
		changes, err := d.readChanges(ctx, storedLoad{model: l.model, name: next.Load}, next)
		if err != nil {
			return nil, err
		}
		table = table.With(changes)
	}
	if other := cache.lastOf(l.model); fromScratch && other != nil {
		table = other.With(model.ChangesBetween(other, table)) // an equal table that shares the other's rows
	}
	cache.add(l, table)
	return table, nil
}

// tableCache finds the tables that are still in memory. It keeps only each model's last one alive: the others stay
// for as long as a rule set has them.
type tableCache struct {
	reading sync.Mutex // held during a download, so that concurrent readers share it

	mu     sync.Mutex // guards the maps
	byLoad map[storedLoad]weak.Pointer[model.Table]
	last   map[string]*model.Table // by model
}

func (c *tableCache) find(l storedLoad) *model.Table {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byLoad[l].Value()
}

func (c *tableCache) lastOf(modelName string) *model.Table {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last[modelName]
}

// latestOf returns the latest table of a chain that is in memory, or nil, and the links that follow it.
func (c *tableCache) latestOf(modelName string, links chain) (*model.Table, chain) {
	for i, l := range slices.Backward(links) {
		if table := c.find(storedLoad{model: modelName, name: l.Load}); table != nil {
			return table, links[i+1:]
		}
	}
	return nil, links
}

func (c *tableCache) add(l storedLoad, table *model.Table) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byLoad == nil {
		c.byLoad = make(map[storedLoad]weak.Pointer[model.Table])
		c.last = make(map[string]*model.Table)
	}
	maps.DeleteFunc(c.byLoad, func(_ storedLoad, p weak.Pointer[model.Table]) bool { return p.Value() == nil })
	c.byLoad[l] = weak.Make(table)
	c.last[l.model] = table
}

// releaseDeleted stops keeping the tables of the models that a revision lacks.
func (c *tableCache) releaseDeleted(m *Manifest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.last, func(name string, _ *model.Table) bool {
		_, declared := m.Model(name)
		return !declared
	})
}
