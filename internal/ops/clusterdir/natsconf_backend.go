package clusterdir

import (
	"regexp"
	"slices"
	"strings"
)

// The user backend has the rights of producer and subscriber together, so its account is derived from theirs.
// It is not in deploy/nats, because a server with those files would refuse to start without its password.

const backendHeader = `
# A backend may do what producers and subscribers may, on one connection.
`

var (
	producersAccount   = regexp.MustCompile(`(?ms)^PRODUCERS \{.*?\n\}`)
	subscribersAccount = regexp.MustCompile(`(?ms)^SUBSCRIBERS \{.*?\n\}`)
	exportToEither     = regexp.MustCompile(`(accounts: \[[^]]*\b(?:PRODUCERS|SUBSCRIBERS)\b[^]]*)\]`)
)

// withBackend adds the user backend to a file of deploy/nats.
func withBackend(name, text string) string {
	switch name {
	case "nodes.conf":
		return exportToEither.ReplaceAllString(text, "$1, BACKENDS]")
	case "users.conf":
		return text + backendHeader + backendsAccount(text) + "\n"
	default:
		return text
	}
}

// backendsAccount returns a renamed copy of the subscribers' account, with the producers' grants added.
func backendsAccount(users string) string {
	rename := strings.NewReplacer("SUBSCRIBER", "BACKEND", "user: subscriber", "user: backend")
	account := rename.Replace(subscribersAccount.FindString(users))
	for _, opening := range []string{"publish: [", "imports: ["} {
		_, list, _ := strings.Cut(producersAccount.FindString(users), opening)
		list, _, _ = strings.Cut(list, "]")
		added := slices.DeleteFunc(strings.Split(list, "\n"), func(line string) bool { return strings.Contains(account, line) })
		account = strings.Replace(account, opening, opening+"\n"+strings.Join(added, "\n"), 1)
	}
	return account
}
