package natsconf

import (
	"cmp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/deploy"
)

// revisionMark is the comment on the lines that the first release lacks.
const revisionMark = "revision 2"

// Grant is a line of a configuration file that names a subject, user or account.
type Grant struct {
	File    string
	Account string // empty in a file that holds a single account
	List    string // such as publish, imports or exports
	Line    string // without indentation and comment
	added   bool
}

// String returns the line behind its location.
func (g Grant) String() string {
	return strings.Join(strings.Fields(g.File+" "+g.Account+" "+g.List), " ") + ": " + g.Line
}

// Added returns the lines of deploy/nats that the first release lacks.
func Added() []Grant {
	all := slices.Concat(Grants("nodes.conf", deploy.Nodes), Grants("users.conf", deploy.Users))
	return slices.DeleteFunc(all, func(g Grant) bool { return !g.added })
}

// Grants returns the grants in a file that is laid out like those in deploy/nats.
func Grants(file, text string) []Grant {
	var grants []Grant
	var account, list string
	for raw := range strings.Lines(text) {
		line, comment, _ := strings.Cut(raw, "#")
		line = strings.Join(strings.Fields(line), " ")
		name, opensList := strings.CutSuffix(line, ": [")
		switch {
		case opensList:
			list = name
		case line == "]":
			list = ""
		case strings.HasSuffix(line, " {") && raw[0] != ' ':
			account = strings.TrimSuffix(line, " {")
		case strings.ContainsAny(line, `":`):
			grants = append(grants, Grant{file, account, cmp.Or(list, "permissions"), line, strings.TrimSpace(comment) == revisionMark})
		}
	}
	return grants
}
