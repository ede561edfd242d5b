package catalog

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

// literalSecrets returns the paths of the fields that hold a secret instead of a
// reference. In URLs and headers it can recognize only the usual places.
func literalSecrets(cfg *preset.Config) [][]string {
	var paths [][]string
	if slices.ContainsFunc(cfg.Secrets, func(secret string) bool { return !outbound.IsReference(secret) }) {
		paths = append(paths, []string{"secret"})
	}
	if cfg.Credentials != "" && !outbound.IsReference(cfg.Credentials) {
		paths = append(paths, []string{"credentials"})
	}
	if secretInURL(cfg.URL) {
		paths = append(paths, []string{"url"})
	}
	for _, name := range slices.Sorted(maps.Keys(cfg.Headers)) {
		text, fixed := cfg.Headers[name].(string)
		if fixed && isLiteral(text) && (outbound.SecretName(name) || strings.HasPrefix(text, "Bearer ")) {
			paths = append(paths, []string{"headers", name})
		}
	}
	return paths
}

func isLiteral(text string) bool { return text != "" && len(outbound.References(text)) == 0 }

func secretInURL(template string) bool {
	// A reference to a file has slashes and colons of its own.
	for _, name := range outbound.References(template) {
		template = strings.ReplaceAll(template, "${"+name+"}", "${X}")
	}
	// Slack's and Discord's webhook URLs end in their token.
	if regexp.MustCompile(`(?i)^https://(hooks\.slack\.com/|discord(app)?\.com/api/webhooks/)[^$]+$`).MatchString(template) {
		return true
	}
	address, query, _ := strings.Cut(template, "?")
	_, address, _ = strings.Cut(address, "://")
	host, _, _ := strings.Cut(address, "/")
	if at := strings.LastIndexByte(host, '@'); at >= 0 {
		user, password, _ := strings.Cut(host[:at], ":")
		userIsSecret := password == "" && isLiteral(user)
		if isLiteral(password) || userIsSecret {
			return true
		}
	}
	for parameter := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(parameter, "=")
		if outbound.SecretName(name) && isLiteral(value) && len(outbound.Placeholders(value)) == 0 {
			return true
		}
	}
	return false
}
