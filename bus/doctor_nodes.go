package bus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/base/retry"
	"github.com/usher-audiences/usher/internal/broker/natsconf"
	"github.com/usher-audiences/usher/rules"
)

// These alarms are states rather than counts of past events: they clear with their cause.
const (
	alarmSecret       = "secret_unreadable"
	alarmApplyBlocked = "apply_blocked"
)

// nodes checks the nodes by their own reports, because a dead node's records outlast it. It returns their
// status, or nil.
func (e *examination) nodes(ctx context.Context) *statusResponse {
	status, err := e.awaitStatus(ctx)
	switch {
	case errors.Is(err, nats.ErrPermissionViolation):
		e.add(Warning, checkMembers, subject.RequestStatus, "these credentials cannot query the nodes' status", "grant this permission to operators, as in deploy/nats/users.conf")
		return nil
	case errors.Is(err, nats.ErrNoResponders):
		e.add(Failure, checkMembers, "", "no node is running: events are stored but not evaluated", "start one: `usher serve --nats ...`")
		return nil
	case err != nil:
		e.add(Failure, checkMembers, "", "the nodes do not serve: "+err.Error(), "see their logs; they need a majority of the servers, with free disk space (docs/reference/alerts.md#UsherLeaseExpired)")
		return nil
	}
	e.evaluations(status.Members)
	e.serving(status)
	e.spareNodes(len(status.Members), len(status.Partitions))
	for _, m := range status.Members {
		e.disk(m.Name, m.DiskUsed, m.DiskFree)
		e.noteIndexBudget(m)
	}
	if status.Alarms[alarmSecret] > 0 {
		e.add(Failure, checkMembers, alarmSecret, "a node lacks the key of a stored secret; its log names the secret and the key",
			"give it the key, or store the secret again (docs/security.md#stored-secrets)")
	}
	return status
}

// spareNodes notes more nodes than partitions. It compares the counts, because a joining node briefly owns none too.
func (e *examination) spareNodes(nodes, partitions int) {
	if nodes <= partitions {
		return
	}
	found := fmt.Sprintf("there is no partition for %d of the %d nodes", nodes-partitions, nodes)
	remedy := fmt.Sprintf("such a node evaluates no events: limit an autoscaler to %d (docs/scale.md#autoscaling)", partitions)
	e.add(Note, checkMembers, "spare", found, remedy)
}

// disk reports how full the disk of a node's embedded server is, if it has one.
func (e *examination) disk(node string, used, free uint64) {
	if used+free == 0 {
		return
	}
	e.disks = append(e.disks, logStore{name: "the disk of " + node, free: float64(free), logs: e.inst.Partitions})
	const warnPercent, failFree = 90, 1 << 30
	percent := 100 * used / (used + free)
	severity := Fine
	switch {
	case percent >= warnPercent && free < failFree:
		severity = Failure
	case percent >= warnPercent:
		severity = Warning
	}
	e.add(severity, checkStorage, node, fmt.Sprintf("its disk is %d %% full, with %s free", percent, formatBytes(free)),
		"free space or lower --retention: the node exits when the disk is full (docs/operations.md#a-full-disk)")
}

// evaluations checks that the nodes and this command have one evaluation version.
func (e *examination) evaluations(members []memberResponse) {
	names := make(map[int][]string)
	for _, m := range members {
		names[m.Evaluation] = append(names[m.Evaluation], m.Name)
	}
	var words []string
	for _, evaluation := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[evaluation])
		words = append(words, fmt.Sprintf("%d (%s)", evaluation, strings.Join(names[evaluation], ", ")))
	}
	switch {
	case len(names) > 1:
		e.add(Failure, checkMembers, "evaluation", "nodes run different evaluation versions: "+strings.Join(words, " and "),
			"stop the nodes that joined last; all nodes must change version together (docs/upgrade.md)")
	case len(names[rules.EvaluationVersion]) == 0:
		e.add(Warning, checkMembers, "evaluation", fmt.Sprintf("the nodes have evaluation %s, but this command has %d", words[0], rules.EvaluationVersion),
			"use the nodes' build, especially to apply definitions; `usher version` prints the evaluation version")
	}
}

// level is levelOn with a connection of its own.
func (e *examination) level(ctx context.Context) {
	conn, err := Connect(ctx, e.cfg)
	if err != nil {
		e.add(Note, checkMembers, "level", "not checked: "+err.Error(), natsconf.ReadRemedy(err))
		return
	}
	defer conn.Close()
	e.levelOn(ctx, conn)
}

// levelOn reports an upgrade that is not finalized, and each node that is too old for the installation's level.
func (e *examination) levelOn(ctx context.Context, conn *Conn) {
	ctx, cancel := context.WithTimeout(ctx, examineMax)
	defer cancel()
	var older []string
	at, err := conn.Definitions().Level(ctx)
	if err == nil {
		older, err = conn.nodesBelow(ctx, at)
	}
	if err != nil {
		e.add(Note, checkMembers, "level", "not checked: "+err.Error(), natsconf.ReadRemedy(err))
		return
	}
	if notice := at.Notice(); notice != "" {
		e.add(Note, checkMembers, "finalize", notice, "")
	}
	for _, name := range older {
		e.add(Failure, checkMembers, name, fmt.Sprintf("this node's release cannot read level %d, so its partitions will stall", at),
			"stop it now, and start the newer build instead; its events wait in the logs (docs/upgrade.md)")
	}
}

// memberResponse is one node of a statusResponse.
type memberResponse struct {
	Name        string `json:"name"`
	Answers     bool   `json:"answers"`
	Leased      bool   `json:"leased"`
	Evaluation  int    `json:"evaluation"`
	MaxLevel    int    `json:"maxLevel"`
	DiskUsed    uint64 `json:"diskUsedBytes"`
	DiskFree    uint64 `json:"diskFreeBytes"`
	IndexMemory int64  `json:"indexMemoryBytes"`
}

// statusResponse holds the fields of the response on usher.status that the checks use.
type statusResponse struct {
	Node       string           `json:"node"` // that responded
	Members    []memberResponse `json:"members"`
	Partitions []struct {
		Owner string `json:"owner"`
		State string `json:"state"`
		// Upgrade counts the users that are still to be re-evaluated.
		Upgrade *struct{ Keys, Left int } `json:"upgrade"`
	} `json:"partitions"`
	RejectedBy map[string]uint64 `json:"rejectedBy"`
	Alarms     map[string]uint64 `json:"alarms"`
}

func (e *examination) queryStatus() (*statusResponse, error) {
	response, err := e.request(nats.NewMsg(subject.RequestStatus))
	if err != nil {
		return nil, err
	}
	status := new(statusResponse)
	if err := json.Unmarshal(response.Data, status); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(status.Members, func(m memberResponse) bool { return m.Leased }) {
		return nil, errors.New("none has a valid lease")
	}
	return status, nil
}

// awaitStatus retries for the time of an election. A request may also reach a frozen or rejoining node.
func (e *examination) awaitStatus(ctx context.Context) (*statusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*examineMax)
	defer cancel()
	for {
		status, err := e.queryStatus()
		final := err == nil || errors.Is(err, nats.ErrNoResponders) || errors.Is(err, nats.ErrPermissionViolation)
		if final || retry.Sleep(ctx, time.Second) != nil {
			return status, err
		}
	}
}

// serving checks that the nodes respond and serve their partitions.
func (e *examination) serving(status *statusResponse) {
	var names, wrong []string
	for _, m := range status.Members {
		names = append(names, m.Name)
		if !m.Answers {
			wrong = append(wrong, m.Name+" does not respond to "+status.Node)
		} else if !m.Leased {
			wrong = append(wrong, m.Name+" has no valid lease")
		}
	}
	states := make(map[string]int)
	var unserved, upgrading int
	for _, p := range status.Partitions {
		if p.Upgrade != nil {
			upgrading += max(1, p.Upgrade.Left)
		}
		if p.State != "serving" {
			states[strings.TrimSpace(p.State+" "+p.Owner)]++
			unserved++
		}
	}
	if unserved > 0 {
		var words []string
		for _, state := range slices.Sorted(maps.Keys(states)) {
			words = append(words, fmt.Sprintf("%d %s", states[state], state))
		}
		wrong = append(wrong, fmt.Sprintf("%d of %d partitions are not served: %s", unserved, len(status.Partitions), strings.Join(words, ", ")))
	}
	if len(wrong) > 0 {
		e.add(Warning, checkMembers, "", strings.Join(wrong, "; "), "this clears within seconds after a node starts or stops; otherwise check `usher status`, that node's log, and the route between the nodes' servers")
	} else {
		e.add(Fine, checkMembers, "", fmt.Sprintf("all %d partitions are owned, by %s", len(status.Partitions), strings.Join(names, ", ")), "")
	}
	if upgrading > 0 {
		e.add(Note, checkMembers, "evaluation", fmt.Sprintf("an upgrade is in progress: %d users are still to be re-evaluated; active users go first", upgrading),
			"it continues automatically, even after a restart; `usher status` shows the progress")
	}
}

// alarms reports the faults that the nodes have detected and survived. Their counts last until a node restarts,
// so they do not show a present fault.
func (e *examination) alarms(by map[string]uint64) {
	for _, kind := range slices.Sorted(maps.Keys(by)) {
		remedy := "docs/reference/alerts.md#" + kind + " explains the cause and the remedy"
		switch {
		case by[kind] == 0 || kind == alarmSecret: // nodes reports that one
		case kind == alarmApplyBlocked:
			e.add(Failure, checkMembers, kind, "a node has not applied its --audiences; see its log", remedy)
		default:
			e.add(Note, checkMembers, kind, fmt.Sprintf("%d alarms since the nodes joined; see their logs", by[kind]), remedy)
		}
	}
}
