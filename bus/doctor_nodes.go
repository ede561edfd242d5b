package bus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/rules"
)

// nodes checks the recorded nodes and partition owners.
func (e *examination) nodes(ctx context.Context) {
	members, err := e.records(ctx, subject.BucketMembers)
	var owners []nodeRecord
	if err == nil {
		owners, err = e.records(ctx, subject.BucketPartitions)
	}
	if err != nil {
		e.add(Note, checkMembers, "", "cannot read the node records: "+err.Error(), "check that these credentials can publish on $JS.API.STREAM.INFO.*, $JS.API.STREAM.MSG.GET.* and $JS.API.DIRECT.GET.>, and see the streams check")
		return
	}
	if len(members) == 0 {
		// A node with an embedded server runs alone and writes no record.
		if status, err := e.queryStatus(); err == nil {
			e.add(Fine, checkMembers, "", "a node responds", "")
			e.alarms(status.Alarms)
			e.rejected(ctx, status.RejectedBy)
			return
		}
		e.add(Warning, checkMembers, "", "no node is running: events are stored but not evaluated", "start one: `usher serve --nats ...`")
		return
	}
	alive := make(map[string]bool)
	var names []string
	for _, m := range members {
		alive[m.ID] = true
		names = append(names, m.Name)
	}
	slices.Sort(names)
	e.evaluations(members)
	without := e.inst.Partitions
	for _, o := range owners {
		if alive[o.ID] {
			without--
		}
	}
	if without > 0 {
		e.add(Warning, checkMembers, "", fmt.Sprintf("%d of %d partitions have no live owner; nodes: %s", without, e.inst.Partitions, strings.Join(names, ", ")),
			"this clears within seconds after a node starts or stops; otherwise check `usher status` and the nodes' logs")
		return
	}
	e.add(Fine, checkMembers, "", fmt.Sprintf("all %d partitions are owned, by %s", e.inst.Partitions, strings.Join(names, ", ")), "")
	e.nodeStatus(ctx)
}

// evaluations checks that the nodes and this command have one evaluation version.
func (e *examination) evaluations(members []nodeRecord) {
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

// statusResponse holds the fields of the response on usher.status that the checks use.
type statusResponse struct {
	Members []struct {
		Name    string `json:"name"`
		Answers bool   `json:"answers"`
	} `json:"members"`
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
	return status, json.Unmarshal(response.Data, status)
}

// nodeStatus checks that the nodes respond and serve their partitions.
func (e *examination) nodeStatus(ctx context.Context) {
	const remedy = "this clears within seconds after a node starts or stops; otherwise check `usher status` and that node's log"
	status, err := e.queryStatus()
	if errors.Is(err, nats.ErrTimeout) { // the request may have reached a frozen node
		status, err = e.queryStatus()
	}
	if errors.Is(err, nats.ErrPermissionViolation) {
		e.add(Note, checkMembers, subject.RequestStatus, "these credentials cannot query the nodes' status", "grant this permission to operators, as in deploy/nats/users.conf")
		return
	}
	if err != nil {
		e.add(Warning, checkMembers, "", "the nodes do not respond: "+err.Error(), remedy)
		return
	}
	var wrong []string
	for _, m := range status.Members {
		if !m.Answers {
			wrong = append(wrong, m.Name+" does not respond")
		}
	}
	states, unserved, upgrading := make(map[string]int), 0, 0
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
		e.add(Warning, checkMembers, "", strings.Join(wrong, "; "), remedy)
	}
	if upgrading > 0 {
		e.add(Note, checkMembers, "evaluation", fmt.Sprintf("an upgrade is in progress: %d users are still to be re-evaluated; active users go first", upgrading),
			"it continues automatically, even after a restart; `usher status` shows the progress")
	}
	e.alarms(status.Alarms)
	e.rejected(ctx, status.RejectedBy)
}

// alarms reports the faults that the nodes have detected and survived.
func (e *examination) alarms(by map[string]uint64) {
	for _, kind := range slices.Sorted(maps.Keys(by)) {
		found := fmt.Sprintf("%d alarms since the nodes joined; see their logs", by[kind])
		if kind == "secret_unreadable" { // a state, not a count of events
			found = "a node lacks the key of a stored secret; its log names the secret and the key"
		}
		if by[kind] > 0 {
			e.add(Failure, checkMembers, kind, found, "docs/operations.md#"+kind+" explains the cause and the remedy")
		}
	}
}

// nodeRecord holds the fields shared by the records of nodes and of partition owners.
type nodeRecord struct {
	ID         string `json:"id"`
	Name       string `json:"name"`
	Evaluation int    `json:"evaluation"` // only in a node's record
}

// records reads a bucket's current records.
func (e *examination) records(ctx context.Context, bucket string) ([]nodeRecord, error) {
	var all []nodeRecord
	err := e.withTimeout(ctx, func(ctx context.Context) error {
		stream, err := e.js.Stream(ctx, bucketStream(bucket))
		if err != nil {
			return err
		}
		info, err := stream.Info(ctx, jetstream.WithSubjectFilter(bucketSubject(bucket, ">")))
		if err != nil {
			return err
		}
		for subj := range info.State.Subjects {
			m, err := stream.GetLastMsgForSubject(ctx, subj)
			if errors.Is(err, jetstream.ErrMsgNotFound) || err == nil && len(m.Data) == 0 {
				continue // deleted, or a deletion marker
			}
			var r nodeRecord
			if err == nil {
				err = json.Unmarshal(m.Data, &r)
			}
			if err != nil {
				return fmt.Errorf("record %s: %w", subj, err)
			}
			all = append(all, r)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("bucket %s: %w", bucket, err)
	}
	return all, nil
}
