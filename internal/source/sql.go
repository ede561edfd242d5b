package source

import "strings"

// sql returns the SELECT that reads the table. Quote writes a name.
func (t Table) sql(quote func(string) string) string {
	var b strings.Builder
	b.WriteString("SELECT ")
	if t.Query != "" || len(t.Columns) == 0 {
		b.WriteString("*")
	} else {
		var names []string
		if t.Key != "" {
			names = append(names, quote(t.Key))
		}
		for _, c := range t.Columns {
			if c.Name != t.Key {
				names = append(names, quote(c.Name))
			}
		}
		b.WriteString(strings.Join(names, ", "))
	}
	b.WriteString(" FROM ")
	if t.Query != "" {
		b.WriteString("(" + strings.TrimRight(t.Query, "; \t\r\n") + "\n) rows_of_query")
	} else {
		for i, part := range strings.Split(t.Name, ".") {
			if i > 0 {
				b.WriteString(".")
			}
			b.WriteString(quote(part))
		}
	}
	if c := t.Cursor; c != nil && c.From != "" {
		b.WriteString(" WHERE (" + quote(c.Column) + " >= " + c.literal() + " OR " + quote(c.Column) + " IS NULL)")
	}
	return b.String()
}
