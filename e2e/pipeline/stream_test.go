//go:build languages

package pipeline

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/e2e/program"
	"github.com/usher-audiences/usher/internal/source/forward"
)

// forwarding is what the next deploy puts in the forwarders' command.
type forwarding struct {
	key      string
	filtered bool // each of the producer's regions has a --subject
	regions  int
	takeOver string
	// startTime lasts for one deploy.
	startTime time.Time
}

func (in *installation) forwardCommand(url string) *exec.Cmd {
	f := in.forwarding
	args := []string{"forward", stream, "--source-user", "shop", "--source-password", "shop", "--event", "Order Completed", "--key", f.key}
	for region := 0; f.filtered && region < f.regions; region++ {
		args = append(args, "--subject", orderSubject(region, "*"))
	}
	if f.takeOver != "" {
		args = append(args, "--take-over", f.takeOver)
	}
	if !f.startTime.IsZero() {
		args = append(args, "--start-time", f.startTime.Format(time.RFC3339))
	}
	return in.usher(url, "producer", args...)
}

func (in *installation) createStream() {
	in.request("the team's stream exists", func(ctx context.Context) error {
		_, err := in.shopJS.CreateStream(ctx, jetstream.StreamConfig{Name: stream, Subjects: []string{"orders.>"}, Replicas: 3})
		return err
	})
}

// changeMapping deploys another way to find the same user.
func (in *installation) changeMapping() {
	in.forwarding.key = map[string]string{"token.3": "customer", "customer": "token.3"}[in.forwarding.key]
	in.restart(in.forwarders)
}

// replay deploys a --start-time before events that have counted.
func (in *installation) replay() {
	in.forwarding.startTime = time.Now().Add(-between(in.random, time.Second, 10*time.Second))
	in.restart(in.forwarders)
	in.forwarding.startTime = time.Time{}
}

// addSubject deploys a further --subject as the refusal advises, and then has the producer use it.
func (in *installation) addSubject() {
	in.forwarding.filtered = true
	in.forwarding.regions++
	refused := program.Start(in.t, in.forwardCommand(in.servers.URL()))
	refused.End(in.t)
	advice := regexp.MustCompile(`--take-over (\w+)`).FindStringSubmatch(refused.Err.String())
	if advice == nil {
		in.t.Fatalf("got %q, want a refusal that names --take-over", refused.Err)
	}
	in.forwarding.takeOver = advice[1]

	order := in.shuffled(in.forwarders)
	order[0].restart()
	in.say("%s is to exit by itself", order[1].name)
	order[1].End(in.t)
	order[1].start()
	in.producer.regions.Store(int64(in.forwarding.regions))
}

func (in *installation) deleteConsumer() {
	in.request("the forwarders' consumer is deleted", func(ctx context.Context) error {
		return ignoring(jetstream.ErrConsumerNotFound, in.shopJS.DeleteConsumer(ctx, stream, forward.DefaultConsumer))
	})
	in.say("deleted the forwarders' consumer")
}

// recreateStream holds the producer back meanwhile, and deletes no message that is yet to be forwarded.
func (in *installation) recreateStream() {
	in.producer.publishing.Lock()
	defer in.producer.publishing.Unlock()
	in.request("the stream is forwarded", in.forwarded)
	in.request("the team's stream is deleted", func(ctx context.Context) error {
		return ignoring(jetstream.ErrStreamNotFound, in.shopJS.DeleteStream(ctx, stream))
	})
	in.say("deleted the stream")
	in.pause(between(in.random, 0, 2*time.Second))
	in.createStream()
	in.say("created the stream")
}

// ignoring drops the error of a repeated request.
func ignoring(repeated, err error) error {
	if errors.Is(err, repeated) {
		return nil
	}
	return err
}

// forwarded returns an error unless the forwarders have acknowledged every message.
func (in *installation) forwarded(ctx context.Context) error {
	consumer, err := in.shopJS.Consumer(ctx, stream, forward.DefaultConsumer)
	if err != nil {
		return err
	}
	shop, err := in.shopJS.Stream(ctx, stream)
	if err != nil {
		return err
	}
	if got, want := consumer.CachedInfo().AckFloor.Stream, shop.CachedInfo().State.LastSeq; got < want {
		return fmt.Errorf("the forwarders have acknowledged up to %d, want %d", got, want)
	}
	return nil
}

// falseReports returns the forwarders' claims that messages did not count. They rightly report two mappings at once.
// And once the stream is gone, a standby cannot tell whether the messages that it saw waiting were forwarded.
func (in *installation) falseReports(recreated bool) (lines []string) {
	for _, p := range in.forwarders {
		for _, report := range regexp.MustCompile(`.*"reported a problem".* reason=(\w+).*`).FindAllStringSubmatch(p.log(), -1) {
			uncertain := recreated && report[1] == "removed"
			if report[1] != "other_mapping" && !uncertain {
				lines = append(lines, report[0])
			}
		}
	}
	return lines
}
