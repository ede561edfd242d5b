package backup_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/backup"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/model"
	"github.com/usher-audiences/usher/internal/testutil"
	"github.com/usher-audiences/usher/rules"
)

// loadProducts gives the model product one more row.
func (s *site) loadProducts() {
	s.t.Helper()
	ctx, d := s.t.Context(), s.conn.Definitions()
	m, err := d.Manifest(ctx)
	testutil.Must(s.t, err)
	table, err := d.Rows(ctx, &m, "product")
	testutil.Must(s.t, err)
	table = table.With([]model.Change{{ID: fmt.Sprint(table.Len()), Row: `{"price":1}`}})
	_, err = d.StoreLoad(ctx, model.Load{Model: "product", Replaces: m.Models[0].Version, Table: table, Columns: []string{"price"}})
	testutil.Must(s.t, err)
}

func TestRestoreBringsEveryLoadsRowsAndMarksTheModel(t *testing.T) {
	t.Parallel()
	production := newSite(t, roomy)
	declaration, err := rules.Parse("model.yaml", []byte("model: product\n"))
	testutil.Must(t, err)
	_, err = production.conn.Definitions().Apply(t.Context(), declaration, bus.ApplyOptions{})
	testutil.Must(t, err)
	production.loadProducts()
	const loadsMax = 30
	loads := 1
	out, err := os.Create(filepath.Join(t.TempDir(), "backup.zip"))
	testutil.Must(t, err)
	// A move needs this kind of backup. It copies the definitions as a live one does.
	_, err = backup.WriteStopped(t.Context(), production.conn, out, func(p backup.Progress) {
		if p.Stream == "KV_"+subject.BucketDefinitions && loads < loadsMax { // between the copied records
			loads++
			production.loadProducts()
		}
	})
	testutil.Must(t, errors.Join(err, out.Close()))

	for _, moved := range []bool{false, true} {
		s, f := newSite(t, roomy), open(t, out.Name())
		f.Moved = moved
		testutil.Must(t, f.Replace(t.Context(), s.conn, nil))
		d := s.conn.Definitions()
		m, err := d.Manifest(t.Context())
		testutil.Must(t, err)
		table, err := d.Rows(t.Context(), &m, "product")
		if err != nil || table.Len() != int(m.Revision)-1 || table.Len() < 2 {
			t.Errorf("moved %t: got %d rows in revision %d, %v; want one for each load", moved, table.Len(), m.Revision, err)
		}
		if record, err := d.ModelRecord(t.Context(), "product"); err != nil || record.Restored == moved {
			t.Errorf("moved %t: got %+v, %v; want a mark unless it has moved", moved, record, err)
		}
	}
}
