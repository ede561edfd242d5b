package clusterdir

import (
	_ "embed" // for the units
	"fmt"
	"path/filepath"
	"strings"
)

// The ports are the defaults of NATS and of `usher serve`.
const (
	clientPort     = "4222"
	routePort      = "6222"
	monitoringPort = "8222"
	httpPort       = "8081"

	anyAddress = "0.0.0.0" // includes IPv6
	loopback   = "127.0.0.1"
)

var (
	//go:embed systemd/usher-nats.service
	serverUnit []byte
	//go:embed systemd/usher-node.service
	nodeUnit []byte
)

// nodeUser is the NATS user of the nodes.
const nodeUser = "usher"

// folder is the folder of one NATS user, or of one host.
type folder struct {
	path     string // in the cluster's directory
	user     string
	password string // its variable
	host     Host   // empty unless it has a server
}

func (a *authority) folders() []folder {
	var all []folder
	for _, host := range a.Hosts {
		all = append(all, folder{path: host.Folder(), user: nodeUser, password: nodePassword, host: host})
	}
	client := func(user, password string) folder {
		return folder{path: filepath.Join(clientsFolder, user), user: user, password: password}
	}
	if a.hasBackend() {
		all = append(all, client("backend", backendPassword))
	}
	return append(all,
		folder{path: NodeFolder, user: nodeUser, password: nodePassword},
		folder{path: OperatorFolder, user: "operator", password: operatorPassword},
		client("gateway", gatewayPassword),
		client("producer", producerPassword),
		client("subscriber", subscriberPassword),
		client("system", systemPassword),
	)
}

// files returns a folder's files, except for its key and certificates. payload is from [largestPayload].
func (a *authority) files(f folder, payload string) ([]file, error) {
	files := []file{{SettingsFile, a.settings(f), private}}
	if f.user == nodeUser {
		files = append(files, file{secretsKeyFile, []byte(a.SecretsKey + "\n"), private}, file{"usher-node.service", nodeUnit, public})
	}
	if f.host == "" {
		return files, nil
	}
	files = append(files, file{"usher-nats.service", serverUnit, public})
	server, err := a.serverFiles(f.host, payload)
	return append(files, server...), err
}

// urls returns the servers' URLs, as --nats takes them.
func (a *authority) urls() string {
	var urls []string
	for _, host := range a.Hosts {
		urls = append(urls, "tls://"+host.address(clientPort))
	}
	return strings.Join(urls, ",")
}

func (a *authority) settings(f folder) []byte {
	text := []byte("# Read by `usher COMMAND --config FOLDER`. The flag --tls-ca is USHER_TLS_CA, and so on.\n")
	set := func(name, value string) { text = fmt.Appendf(text, "USHER_%s=%s\n", name, value) }
	set("NATS", a.urls())
	set("USER", f.user)
	set("PASSWORD", a.Passwords[f.password])
	set("TLS_CA", caFile)
	set("TLS_CERT", certFile)
	set("TLS_KEY", keyFile)
	if f.user != nodeUser {
		return text
	}
	if f.host != "" {
		set("NAME", f.host.Folder())
	}
	set("HTTP", f.host.listen(loopback, httpPort))
	set("REQUIRE_AUTH", "true")
	set("SECRETS_KEY_FILE", secretsKeyFile)
	set("LOCAL_COPY", dataFolder+"/local-copy")
	set("WAIT", "1h") // the first host waits while the others are set up
	return text
}
