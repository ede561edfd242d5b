package postgres

import (
	"bytes"
	"context"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/usher-audiences/usher/internal/source/jsonvalue"
)

// Types that pgx does not know.
const (
	moneyOID         = 790
	redshiftSuperOID = 4000 // holds JSON
)

// postgresTypes converts the values of one result.
type postgresTypes struct {
	known    *pgtype.Map
	elements map[uint32]uint32 // the element type of each array type
	decimals int               // of money, which depend on the server's locale
}

// lookUpTypes queries the server for the column types that pgx does not know.
func lookUpTypes(ctx context.Context, conn *pgconn.PgConn, fields []pgconn.FieldDescription) (*postgresTypes, error) {
	types := &postgresTypes{known: pgtype.NewMap(), elements: make(map[uint32]uint32)}
	for _, f := range fields {
		oid := f.DataTypeOID
		if known, ok := types.known.TypeForOID(oid); ok {
			if array, ok := known.Codec.(*pgtype.ArrayCodec); ok && array.ElementType.OID != pgtype.BoxOID { // boxes have another delimiter
				types.elements[oid] = array.ElementType.OID
			}
			continue
		}
		element, err := queryText(ctx, conn, fmt.Sprintf(`SELECT CASE WHEN e.typtype = 'd' THEN e.typbasetype ELSE e.oid END
			FROM pg_catalog.pg_type a JOIN pg_catalog.pg_type e ON e.oid = a.typelem WHERE a.oid = %d AND a.typlen = -1 AND e.typdelim = ','`, oid))
		if err != nil {
			return nil, fmt.Errorf("look up the type of column %q: %w", f.Name, err)
		}
		if n, err := strconv.ParseUint(string(element), 10, 32); err == nil {
			types.elements[oid] = uint32(n)
		}
		if oid == moneyOID || types.elements[oid] == moneyOID {
			one, err := queryText(ctx, conn, "SELECT 1::numeric::money")
			if err != nil {
				return nil, fmt.Errorf("look up the format of column %q: %w", f.Name, err)
			}
			types.decimals = bytes.Count(one, []byte("0"))
		}
	}
	return types, nil
}

// queryText returns the first value of a query's result, or nil if it has no rows.
func queryText(ctx context.Context, conn *pgconn.PgConn, query string) ([]byte, error) {
	result := conn.ExecParams(ctx, query, nil, nil, nil, nil).Read()
	if result.Err != nil || len(result.Rows) == 0 {
		return nil, result.Err
	}
	return result.Rows[0][0], nil
}

// unpadded removes the blanks that fill a char(n).
func unpadded(oid uint32, text []byte) []byte {
	if oid == pgtype.BPCharOID {
		return bytes.TrimRight(text, " ")
	}
	return text
}

func (p *postgresTypes) appendValue(to []byte, oid uint32, text []byte) []byte {
	if text == nil {
		return jsonvalue.AppendNull(to)
	}
	switch oid {
	case pgtype.TextOID, pgtype.VarcharOID, pgtype.BPCharOID, pgtype.UUIDOID:
		return jsonvalue.AppendText(to, unpadded(oid, text))
	case pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID, pgtype.Float4OID, pgtype.Float8OID, pgtype.NumericOID:
		return jsonvalue.AppendNumber(to, text)
	case moneyOID:
		return appendMoney(to, text, p.decimals)
	case pgtype.BoolOID:
		return strconv.AppendBool(to, text[0] == 't')
	case pgtype.TimestampOID, pgtype.TimestamptzOID:
		return jsonvalue.AppendInstant(to, text, "2006-01-02 15:04:05.999999999Z07", "2006-01-02 15:04:05.999999999Z07:00", "2006-01-02 15:04:05.999999999")
	case pgtype.JSONOID, pgtype.JSONBOID, redshiftSuperOID:
		return jsonvalue.AppendJSON(to, text)
	}
	if element, ok := p.elements[oid]; ok {
		return p.appendArray(to, element, text)
	}
	return jsonvalue.AppendText(to, text)
}

// appendArray appends an array of any dimension as one list.
func (p *postgresTypes) appendArray(to []byte, element uint32, text []byte) []byte {
	var items pgtype.FlatArray[pgtype.Text]
	if p.known.Scan(pgtype.TextArrayOID, pgtype.TextFormatCode, text, &items) != nil {
		return jsonvalue.AppendText(to, text)
	}
	to = append(to, '[')
	for i, item := range items {
		if i > 0 {
			to = append(to, ',')
		}
		if item.Valid {
			to = p.appendValue(to, element, append([]byte{}, item.String...))
		} else {
			to = jsonvalue.AppendNull(to)
		}
	}
	return append(to, ']')
}

// appendMoney appends an amount that is formatted in any locale.
func appendMoney(to, text []byte, decimals int) []byte {
	if bytes.ContainsAny(text, "-(") {
		to = append(to, '-')
	}
	var digits []byte
	for _, c := range text {
		if '0' <= c && c <= '9' {
			digits = append(digits, c)
		}
	}
	point := max(0, len(digits)-decimals)
	to = append(to, digits[:point]...)
	if decimals == 0 {
		return to
	}
	return append(append(to, '.'), digits[point:]...)
}
