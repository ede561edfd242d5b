package source

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"net/url"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// readMySQL streams one SELECT, of MySQL or MariaDB.
func readMySQL(ctx context.Context, t Table, each func(Row) error) (names []string, err error) {
	config, err := mysqlConfig(t.From)
	if err != nil {
		return nil, err
	}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(connector)
	defer func() { err = errors.Join(err, db.Close()) }()
	query := t.sql(func(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" })
	ctx, cancel := context.WithCancel(ctx) // else closing would read the rest of the table
	defer cancel()
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	names, err = t.mysqlRows(rows, each)
	if err != nil {
		cancel()
		_ = rows.Close() // the connection is given up
		return nil, err
	}
	return names, rows.Close()
}

// mysqlConfig reads mysql://user:password@host:port/name?option=value, with the
// options of the driver.
func mysqlConfig(from string) (*mysql.Config, error) {
	u, err := url.Parse(from)
	if err != nil {
		return nil, err
	}
	config, err := mysql.ParseDSN("/?" + u.RawQuery)
	if err != nil {
		return nil, err
	}
	config.User = u.User.Username()
	config.Passwd, _ = u.User.Password()
	config.DBName = strings.TrimPrefix(u.Path, "/")
	config.Net, config.Addr = "tcp", u.Host
	if u.Port() == "" {
		config.Addr = net.JoinHostPort(u.Hostname(), "3306")
	}
	if config.Params == nil {
		config.Params = make(map[string]string)
	}
	config.Params["time_zone"] = "'+00:00'"
	return config, nil
}

func (t Table) mysqlRows(rows *sql.Rows, each func(Row) error) ([]string, error) {
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	types, err := rows.ColumnTypes()
	if err != nil {
		return nil, err
	}
	var o object
	if o.layout, err = t.layout(columns); err != nil {
		return nil, err
	}
	values, into, kinds := make([]sql.RawBytes, len(columns)), make([]any, len(columns)), make([]func(to, text []byte) []byte, len(columns))
	for i := range values {
		into[i], kinds[i] = &values[i], mysqlKind(types[i].DatabaseTypeName())
	}
	value := func(to []byte, i int) []byte {
		if values[i] == nil {
			return appendNull(to)
		}
		return kinds[i](to, values[i])
	}
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		if err := each(o.row(keyOf(&o.layout, values), value)); err != nil {
			return nil, err
		}
	}
	return o.names, rows.Err()
}

// mysqlKind returns how values of a type are written. BOOLEAN is a TINYINT there,
// so it stays 0 or 1.
func mysqlKind(name string) func(to, text []byte) []byte {
	switch strings.TrimPrefix(name, "UNSIGNED ") {
	case "TINYINT", "SMALLINT", "MEDIUMINT", "INT", "BIGINT", "DECIMAL", "FLOAT", "DOUBLE", "YEAR":
		return appendNumber
	case "DATETIME", "TIMESTAMP":
		return appendMySQLInstant
	case "JSON":
		return appendJSON
	case "BIT":
		return appendBits
	default:
		return appendText
	}
}

func appendMySQLInstant(to, text []byte) []byte {
	if strings.HasPrefix(string(text), "0000-00-00") { // how MySQL writes that there is none
		return appendNull(to)
	}
	return appendInstant(to, text, "2006-01-02 15:04:05.999999999")
}

// appendBits appends 0 or 1 for one bit, and more in hexadecimal.
func appendBits(to, text []byte) []byte {
	if len(text) == 1 && text[0] <= 1 {
		return append(to, '0'+text[0])
	}
	return appendText(to, text)
}
