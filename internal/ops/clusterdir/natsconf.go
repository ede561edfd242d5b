package clusterdir

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/conf"

	"github.com/usher-audiences/usher/deploy"
)

const serverHeader = `# The NATS server of %s. Start it with "usher cluster server FOLDER", or in this
# folder with "nats-server -c nats.conf".
`

var (
	headerComment  = regexp.MustCompile(`\A(#.*\n)+`)
	include        = regexp.MustCompile(`(?m)^[^#\n]*\binclude "([^"]+)"`)
	variable       = regexp.MustCompile(`\$USHER_\w+`)
	payloadLine    = regexp.MustCompile(`(?m)^[ \t]*max_payload\b[^\r\n]*`)
	partitionCount = regexp.MustCompile(`(partition\(|--partitions |<key>\. )` + strconv.Itoa(DefaultPartitions) + `\b`)
)

// serverFiles returns deploy/nats/cluster-tls.conf as nats.conf, and the files that it includes. Their variables
// are filled in, because an included file sees only those of the environment.
func (a *authority) serverFiles(host Host, payload string) ([]file, error) {
	values := a.serverValues(host)
	var files []file
	for pending := []string{"cluster-tls.conf"}; len(pending) > 0; pending = pending[1:] {
		name := pending[0]
		source, err := deploy.Files.ReadFile("nats/" + name)
		if err != nil {
			return nil, err
		}
		text := string(source)
		if a.hasBackend() {
			text = withBackend(name, text)
		}
		text, err = fillIn(text, values)
		if err != nil {
			return nil, fmt.Errorf("deploy/nats/%s: %w", name, err)
		}
		text = partitionCount.ReplaceAllString(text, "${1}"+strconv.Itoa(a.Partitions))
		if payload != "" {
			text = payloadLine.ReplaceAllLiteralString(text, payload)
		}
		for _, found := range include.FindAllStringSubmatch(text, -1) {
			pending = append(pending, found[1])
		}
		if len(files) == 0 {
			name = serverFile
			text = fmt.Sprintf(serverHeader, host) + headerComment.ReplaceAllString(text, "")
		}
		files = append(files, file{name, []byte(text), private})
	}
	return files, nil
}

// largestPayload returns the line that sets the largest max_payload in the hosts' folders, or "" if none sets one.
// New files repeat it, because a node cannot scan or copy a message far above the limit of its own server.
func largestPayload(dir string, hosts []Host) (line string) {
	var largest int64
	for _, host := range hosts {
		text, _ := os.ReadFile(filepath.Join(dir, host.Folder(), "storage.conf")) // the writer creates it, or reports the error
		found := string(payloadLine.Find(text))
		setting, _ := conf.Parse(found) // the server reports an invalid one
		if size, _ := setting["max_payload"].(int64); size > largest {
			largest, line = size, found
		}
	}
	return line
}

// serverValues returns the value of each variable of deploy/nats, in the server's syntax.
func (a *authority) serverValues(host Host) map[string]string {
	values := map[string]string{
		"USHER_NATS_NAME":            host.Folder(),
		"USHER_NATS_LISTEN":          host.listen(anyAddress, clientPort),
		"USHER_NATS_HTTP":            host.listen(loopback, monitoringPort),
		"USHER_NATS_ROUTE_LISTEN":    host.listen(anyAddress, routePort),
		"USHER_NATS_ROUTE_ADVERTISE": host.address(routePort),
		"USHER_NATS_STORE":           dataFolder,
		"USHER_NATS_CA":              caFile,
		"USHER_NATS_CERT":            certFile,
		"USHER_NATS_KEY":             keyFile,
	}
	maps.Copy(values, a.Passwords)
	for name, value := range values {
		values[name] = strconv.Quote(value)
	}
	values["USHER_NATS_ROUTES"] = "[" + a.routes() + "]"
	return values
}

// routes returns the elements of a server's list of routes.
func (a *authority) routes() string {
	var routes []string
	for _, peer := range a.Hosts {
		routes = append(routes, strconv.Quote("nats://usher:"+a.Passwords[routePassword]+"@"+peer.address(routePort)))
	}
	return strings.Join(routes, ", ")
}

// fillIn replaces the variables outside comments. Such a line loses its comment, which gives an example value.
func fillIn(text string, values map[string]string) (string, error) {
	var filled strings.Builder
	for line := range strings.Lines(text) {
		code, _, _ := strings.Cut(line, "#")
		for _, name := range variable.FindAllString(code, -1) {
			value, ok := values[name[1:]]
			if !ok {
				return "", fmt.Errorf("no value for %s", name)
			}
			code = strings.Replace(code, name, value, 1)
			line = strings.TrimRight(code, " \r\n") + "\n"
		}
		filled.WriteString(line)
	}
	return filled.String(), nil
}
