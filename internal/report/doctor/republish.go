package doctor

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
)

// listTimeout bounds the listing of streams, which waits for any that has no leader.
const listTimeout = 5 * time.Second

// examineRepublishes finds the streams of Usher's account that republish to the producers' subjects. The server
// applies no subject mapping to a republished message, so it reaches no log.
func examineRepublishes(ctx context.Context, conn *bus.Conn) (findings []bus.Finding) {
	js, err := jetstream.New(conn.NATS())
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	for info := range js.ListStreams(ctx).Info() { // the other checks report why streams cannot be read
		name, republish := info.Config.Name, info.Config.RePublish
		if republish == nil || !isProducerSubject(republish.Destination) {
			continue
		}
		findings = append(findings, bus.Finding{
			Severity: bus.Warning, Check: "mapping", About: name,
			Found:  fmt.Sprintf("it republishes to %s, but republished messages do not reach Usher", republish.Destination),
			Remedy: fmt.Sprintf("remove the republish, and run `usher forward %s`; see docs/reference/nats-api.md#forwarding", name),
		})
	}
	return findings
}

func isProducerSubject(destination string) bool {
	first, _, _ := strings.Cut(destination, ".")
	return first == string(subject.KindEvents) || first == string(subject.KindTraits)
}
