//go:build browsers

package browsers

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/testutil"
)

type object = map[string]any

// command is a WebDriver command, with its name in Marionette and its path below an HTTP session.
type command struct {
	name, path string
	params     object
}

// driver runs a command, and returns the JSON object that has its value.
type driver func(command) ([]byte, error)

// startInHome starts a program with only a home directory and PATH in its environment. Variables may precede its name.
func startInHome(t *testing.T, home string, args ...string) *program.Program {
	t.Helper()
	// In a process namespace of its own, its children end with it.
	cmd := exec.Command("unshare", "--pid", "--fork", "--kill-child", "--mount-proc")
	cmd.Args = append(cmd.Args, "env", "-i", "HOME="+home, "TMPDIR="+home, "PATH="+os.Getenv("PATH"))
	cmd.Args = append(cmd.Args, args...)
	p := program.Start(t, cmd)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s:\n%s", args, p.Err)
		}
	})
	return p
}

// dial waits for a listener. The namespace is the test's own, so fixed ports are free.
func dial(t *testing.T, address string) (conn net.Conn) {
	t.Helper()
	testutil.Eventually(t, func() (err error) {
		conn, err = net.Dial("tcp", address)
		return err
	})
	return conn
}

const firefoxPreferences = `
user_pref("app.update.disabledForTesting", true);
user_pref("browser.safebrowsing.malware.enabled", false);
user_pref("browser.safebrowsing.phishing.enabled", false);
user_pref("datareporting.healthreport.uploadEnabled", false);
user_pref("datareporting.policy.dataSubmissionEnabled", false);
`

func startFirefox(t *testing.T) driver {
	t.Helper()
	home := t.TempDir()
	testutil.Must(t, os.WriteFile(filepath.Join(home, "user.js"), []byte(firefoxPreferences), 0o600))
	startInHome(t, home, "firefox-esr", "--headless", "--marionette", "--profile", home)
	conn := dial(t, "127.0.0.1:2828")
	t.Cleanup(func() { conn.Close() })
	m := &marionette{conn: conn, in: bufio.NewReader(conn)}
	var greeting object
	testutil.Must(t, m.receive(&greeting))
	_, err := m.run(command{name: "NewSession", params: object{}})
	testutil.Must(t, err)
	return m.run
}

// marionette is a client of Firefox's protocol, whose messages are LENGTH:JSON.
type marionette struct {
	conn   net.Conn
	in     *bufio.Reader
	lastID int
}

func (m *marionette) receive(into any) error {
	if err := m.conn.SetReadDeadline(time.Now().Add(testutil.Timeout)); err != nil {
		return err
	}
	var length int
	if _, err := fmt.Fscanf(m.in, "%d:", &length); err != nil {
		return err
	}
	data := make([]byte, length)
	if _, err := io.ReadFull(m.in, data); err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

func (m *marionette) run(c command) ([]byte, error) {
	m.lastID++
	request, err := json.Marshal([]any{0, m.lastID, "WebDriver:" + c.name, c.params})
	if err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintf(m.conn, "%d:%s", len(request), request); err != nil {
		return nil, err
	}
	var response [4]json.RawMessage // its type, id, error and result
	if err := m.receive(&response); err != nil {
		return nil, err
	}
	if string(response[2]) != "null" {
		return nil, fmt.Errorf("%s: %s", c.name, response[2])
	}
	return response[3], nil
}

func startWebKit(t *testing.T) driver {
	t.Helper()
	binaries, _ := filepath.Glob("/usr/lib/*/webkit2gtk-4.1/MiniBrowser") // the pattern is valid
	if len(binaries) == 0 {
		t.Fatal("found no MiniBrowser: `make other-browsers` installs it")
	}
	home := t.TempDir()
	// The display has only an abstract socket, which belongs to the network namespace.
	screen := startInHome(t, home,
		"Xvfb", "-displayfd", "1", "-screen", "0", "1440x1000x24", "-nolisten", "tcp", "-nolisten", "unix")
	display := screen.Await(t, screen.Out, `(\d+)\n`)[1]
	startInHome(t, home, "DISPLAY=:"+display, "WEBKIT_DISABLE_COMPOSITING_MODE=1", "WebKitWebDriver", "--port=4444")
	dial(t, "127.0.0.1:4444").Close()

	const sessions = "http://127.0.0.1:4444/session"
	options := object{"binary": binaries[0], "args": []string{"--automation", "--geometry=1440x1000"}}
	capabilities := object{"alwaysMatch": object{"webkitgtk:browserOptions": options}}
	data, err := post(sessions, object{"capabilities": capabilities})
	testutil.Must(t, err)
	var session struct{ Value struct{ SessionID string } }
	testutil.Must(t, json.Unmarshal(data, &session))
	return func(c command) ([]byte, error) {
		return post(sessions+"/"+session.Value.SessionID+"/"+c.path, c.params)
	}
}

func post(url string, params object) ([]byte, error) {
	request, err := json.Marshal(params)
	if err != nil {
		return nil, err
	}
	client := http.Client{Timeout: testutil.Timeout}
	response, err := client.Post(url, "application/json", bytes.NewReader(request))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s: %s", url, response.Status, data)
	}
	return data, err
}
