package source

import (
	"fmt"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/source/naming"
)

// checkColumns refuses a table in which no row can be an event, before the rest is read and sorted. It cannot judge
// JSON or a folder, where later rows may have other columns.
func (s *eventStream) checkColumns(first []Row) error {
	if !s.Offline || !s.oneFile {
		return nil
	}
	var columns []string
	for i := range first {
		row := &first[i]
		if row.fromJSON || s.eventOf(row).bad == nil {
			return nil
		}
		if row.Bad == nil {
			columns = append(columns, memberNames(row.Object)...)
		}
	}
	slices.Sort(columns)
	columns = slices.Compact(columns)

	var lacks []string
	if !hasColumn(columns, s.UserID, "userid") && !hasColumn(columns, s.AnonymousID, "anonymousid") {
		lacks = append(lacks, "no key column (--key or --anonymous-id names it)")
	}
	if field := timeField(); !hasColumn(columns, s.Timestamp, slices.Concat(field.columns, field.guesses)...) {
		lacks = append(lacks, "no time column (--time names it)")
	}
	if len(lacks) == 0 || len(columns) == 0 {
		return nil
	}
	return fmt.Errorf("it has %s; its columns are %s", strings.Join(lacks, " and "), strings.Join(columns, ", "))
}

// hasColumn reports whether there is the column that a flag names or, without the flag, one of the usual ones.
func hasColumn(columns []string, named string, usual ...string) bool {
	wanted := usual
	if named != "" {
		outer, _, _ := strings.Cut(named, ".")
		wanted = []string{naming.Plain(named), naming.Plain(outer)}
	}
	return slices.ContainsFunc(columns, func(column string) bool { return slices.Contains(wanted, naming.Plain(column)) })
}

// isUnread reports whether no condition reads a column, and it supplies no field of the event other than its time.
func (c *eventConverter) isUnread(column string) bool {
	plain := naming.Plain(column)
	for _, named := range []string{c.UserID, c.AnonymousID, c.MessageID, c.Event, c.Properties} {
		if hasColumn([]string{column}, named) {
			return false
		}
	}
	for _, field := range &c.fields {
		if field.name != "timestamp" && slices.Contains(slices.Concat(field.columns, field.guesses), plain) {
			return false
		}
	}
	if path, ok := contextPath(column); ok {
		_, read := c.spellings()[contextName(path)]
		return !read
	}
	return plain != "eventproperties" && c.spellings()[plain] == nil
}
