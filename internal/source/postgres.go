package source

import (
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// readPostgres streams one SELECT. Values come as text, which PostgreSQL and
// Redshift write alike.
func readPostgres(ctx context.Context, t Table, each func(Row) error) (names []string, err error) {
	config, err := pgconn.ParseConfig(postgresURL(t.From))
	if err != nil {
		return nil, err
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, conn.Close(context.WithoutCancel(ctx))) }()
	if _, err := conn.Exec(ctx, "SET datestyle TO ISO").ReadAll(); err != nil {
		return nil, err
	}
	query := t.sql(func(name string) string { return pgx.Identifier{name}.Sanitize() })
	result := conn.ExecParams(ctx, query, nil, nil, nil, nil) // one statement, whatever the query holds
	names, err = t.postgresRows(result, each)
	if err != nil {
		// Else closing would read the rest of the table.
		_ = conn.CancelRequest(context.WithoutCancel(ctx)) // the connection ends in any case
	}
	_, closed := result.Close()
	if err != nil {
		return nil, err
	}
	return names, closed
}

func (t Table) postgresRows(result *pgconn.ResultReader, each func(Row) error) ([]string, error) {
	var o object
	var kinds []uint32
	types := pgtype.NewMap()
	for result.NextRow() {
		if kinds == nil {
			var err error
			if o.layout, kinds, err = t.postgresLayout(result.FieldDescriptions()); err != nil {
				return nil, err
			}
		}
		values := result.Values()
		row := o.row(keyOf(&o.layout, values), func(to []byte, i int) []byte { return appendPostgres(to, types, kinds[i], values[i]) })
		if err := each(row); err != nil {
			return nil, err
		}
	}
	if kinds == nil && len(result.FieldDescriptions()) > 0 { // no row
		var err error
		o.layout, _, err = t.postgresLayout(result.FieldDescriptions())
		return o.names, err
	}
	return o.names, nil
}

func (t Table) postgresLayout(fields []pgconn.FieldDescription) (layout, []uint32, error) {
	columns, kinds := make([]string, len(fields)), make([]uint32, len(fields))
	for i, f := range fields {
		columns[i], kinds[i] = f.Name, f.DataTypeOID
	}
	l, err := t.layout(columns)
	return l, kinds, err
}

// postgresURL also takes what Redshift is called elsewhere.
func postgresURL(from string) string {
	if rest, ok := strings.CutPrefix(from, "redshift://"); ok {
		u, err := url.Parse("postgres://" + rest)
		if err == nil && u.Port() == "" {
			u.Host += ":5439"
			return u.String()
		}
		return "postgres://" + rest
	}
	return from
}

// redshiftSuper is the type of Redshift that holds JSON.
const redshiftSuper = 4000

func appendPostgres(to []byte, types *pgtype.Map, kind uint32, text []byte) []byte {
	if text == nil {
		return appendNull(to)
	}
	switch kind {
	case pgtype.TextOID, pgtype.VarcharOID, pgtype.UUIDOID:
		return appendText(to, text)
	case pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID, pgtype.Float4OID, pgtype.Float8OID, pgtype.NumericOID:
		return appendNumber(to, text)
	case pgtype.BoolOID:
		if text[0] == 't' {
			return append(to, "true"...)
		}
		return append(to, "false"...)
	case pgtype.TimestampOID, pgtype.TimestamptzOID:
		return appendInstant(to, text, "2006-01-02 15:04:05.999999999Z07", "2006-01-02 15:04:05.999999999Z07:00", "2006-01-02 15:04:05.999999999")
	case pgtype.JSONOID, pgtype.JSONBOID, redshiftSuper:
		return appendJSON(to, text)
	}
	return appendArray(to, types, kind, text)
}

// appendArray appends an array as a list, and what is none as text.
func appendArray(to []byte, types *pgtype.Map, kind uint32, text []byte) []byte {
	known, ok := types.TypeForOID(kind)
	if !ok {
		return appendText(to, text)
	}
	if _, ok := known.Codec.(*pgtype.ArrayCodec); !ok {
		return appendText(to, text)
	}
	value, err := known.Codec.DecodeValue(types, kind, pgtype.TextFormatCode, text)
	if err != nil {
		return appendText(to, text)
	}
	list, err := json.Marshal(value)
	if err != nil {
		return appendText(to, text)
	}
	return append(to, list...)
}
