package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
)

// moreProbes is the number of keys probed besides one per partition.
const moreProbes = 32

// mapping checks which stream would store a key of each partition. It stores nothing: see probeStream.
func (e *examination) mapping(ctx context.Context) {
	reached := make(map[subject.Token]string)
	tokens := probeTokens(e.inst.Partitions)
	for n := range moreProbes { // to identify a wrong partition count
		tokens = append(tokens, subject.Token("usher-examination-"+strconv.Itoa(n)))
	}
	for _, token := range tokens {
		for _, from := range []string{subject.Events(token), subject.Traits(token)} {
			stream, err := e.probe(ctx, from)
			if err != nil {
				e.probeFailed(from, err)
				return
			}
			want := subject.LogStream(subject.Partition(token, e.inst.Partitions))
			if stream == "" {
				log, err := e.stream(ctx, want)
				if jsclient.IsMissing(err) {
					continue // the streams check reports it
				}
				leaderless := err == nil && log.CachedInfo().Cluster != nil && log.CachedInfo().Cluster.Leader == ""
				if err != nil || leaderless {
					e.add(Warning, checkMapping, want, "the log has no leader, so its mapping cannot be checked", "see the streams check, then retry")
					return
				}
			}
			if before, ok := reached[token]; ok && before != stream {
				e.add(Failure, checkMapping, from, fmt.Sprintf("it maps to %s, but %s to %s", formatStream(stream), subject.Events(token), formatStream(before)),
					"both mappings must exist and use the same number of partitions:\n"+MappingLines(e.inst.Partitions))
				return
			}
			reached[token] = stream
		}
	}
	if len(reached) > 0 {
		e.reportMapping(reached)
	}
}

// probeTokens returns one key for each partition.
func probeTokens(partitions int) []subject.Token {
	out := make([]subject.Token, partitions)
	for n, missing := 0, partitions; missing > 0; n++ {
		token := subject.Token("usher-probe-" + strconv.Itoa(n))
		if p := subject.Partition(token, partitions); out[p] == "" {
			out[p], missing = token, missing-1
		}
	}
	return out
}

func (e *examination) reportMapping(reached map[subject.Token]string) {
	remedy := "add these lines to every server's configuration (with accounts: to the account's block) and reload it:\n" + MappingLines(e.inst.Partitions)
	none := true
	for _, stream := range reached {
		none = none && stream == ""
	}
	if none {
		e.add(Failure, checkMapping, subject.EventsAll, "messages on this subject are not stored: the servers have no mapping", remedy)
		return
	}
	switch p := mappedPartitions(reached, e.inst.Partitions); p {
	case e.inst.Partitions:
		e.add(Fine, checkMapping, subject.EventsAll+", "+subject.TraitsAll, fmt.Sprintf("mapped to %d partitions, as installed; these credentials can publish to them", p), "")
	case 0:
		e.add(Failure, checkMapping, subject.EventsAll, "the mapping does not match Usher's partitioning", remedy)
	default:
		e.add(Failure, checkMapping, subject.EventsAll, fmt.Sprintf("mapped to %d partitions, but the installation has %d", p, e.inst.Partitions), remedy)
	}
}

// mappedPartitions returns the partition count that explains which stream each key reached, or 0 if none
// does. A count above the installation's maps some keys to streams that do not exist.
func mappedPartitions(reached map[subject.Token]string, installed int) int {
	candidates := []int{installed} // tried first
	for p := range subject.PartitionsMax {
		candidates = append(candidates, p+1)
	}
	for _, p := range candidates {
		fits := true
		for token, stream := range reached {
			n := subject.Partition(token, p)
			if stream != subject.LogStream(n) && (stream != "" || n < installed) {
				fits = false
				break
			}
		}
		if fits {
			return p
		}
	}
	return 0
}

// probe returns the stream that stores messages published on subj, or "" if none does.
func (e *examination) probe(ctx context.Context, subj string) (string, error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	m := nats.NewMsg(subj)
	m.Header.Set(nats.ExpectedStreamHdr, probeStream)
	response, err := e.request(m)
	if errors.Is(err, nats.ErrNoResponders) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	r, err := jsclient.ParseAck(response.Data)
	return r.Stream, err
}

func (e *examination) probeFailed(subj string, err error) {
	if errors.Is(err, nats.ErrPermissionViolation) {
		e.add(Failure, checkPermissions, subj, "these credentials cannot publish events: "+err.Error(),
			"producers and operators must import and be allowed to publish on events.* and traits.*, as in deploy/nats/users.conf")
		return
	}
	e.add(Warning, checkMapping, subj, "a publish on this subject got no response, so the mapping cannot be checked: "+err.Error(), "see the streams check, then retry")
}

func formatStream(name string) string { return cmp.Or(name, "no stream") }
