package doctor

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/internal/base/level"
	"github.com/usher-audiences/usher/internal/tracker/sdkevent"
	"github.com/usher-audiences/usher/rules"
)

// echoes counts the calls that Usher's destinations have sent and that came back. A stored event does not name its
// write key, but says whether that was a public one.
type echoes struct {
	occurrences
	public, server bool
}

func (e *echoes) add(ev *rules.Event, payload []byte, at time.Time) {
	if sdkevent.IsEcho(payload) {
		e.occurrences.add(at)
		e.public = e.public || ev.Public
		e.server = e.server || !ev.Public
	}
}

func (e *echoes) mayComeWith(key *bus.WriteKey) bool {
	if key.Public {
		return e.public && !key.DropEchoes
	}
	return e.server && !key.DropEchoes
}

// findings names the keys that can have let the echoes in.
func (e *echoes) findings(ctx context.Context, conn *bus.Conn) []finding {
	if e.count == 0 {
		return nil
	}
	keys, err := conn.WriteKeys().List(ctx)
	var at level.Level
	if err == nil {
		at, err = conn.Definitions().Level(ctx)
	}
	if err != nil {
		return []finding{notChecked(checkKeys, err)}
	}
	var commands []string
	for i := range keys {
		if e.mayComeWith(&keys[i]) {
			commands = append(commands, "`"+updateCommand(&keys[i], "--drop-echoes")+"`")
		}
	}
	if len(commands) == 0 {
		return nil
	}
	if !at.HasIntakeOptions() {
		commands[0] = "`usher finalize` once all nodes are upgraded, then " + commands[0]
	}
	return []finding{{Finding: bus.Finding{
		Severity: bus.Warning, Check: checkKeys,
		Found:  fmt.Sprintf("calls that Usher's destinations sent have come back, and count as the users' events (%s)", &e.occurrences),
		Remedy: "unless your rules read them on purpose, run " + listCommands(commands),
	}}}
}

func listCommands(commands []string) string {
	list := strings.Join(commands[:min(len(commands), namedMax)], " and ")
	if len(commands) > namedMax {
		list += fmt.Sprintf(", and likewise for the remaining %d", len(commands)-namedMax)
	}
	return list
}
