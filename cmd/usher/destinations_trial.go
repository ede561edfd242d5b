package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/usher-audiences/usher/internal/control"
	"github.com/usher-audiences/usher/internal/destination"
	"github.com/usher-audiences/usher/internal/destination/outbound"
	"github.com/usher-audiences/usher/internal/destination/preset"
)

type destinationsTestFlags struct {
	options          destination.TestOptions
	data, attributes string
}

func newDestinationsTest(term *terminal) *cobra.Command {
	var flags destinationsTestFlags
	cmd := &cobra.Command{
		Use:   "test NAME",
		Short: "Send one request, and show it with the response",
		Long: `Have a node send one request to a destination, with that node's secrets, and
show the request and the response without them. The request is an invented
entry with the cause test. It has examples for the carried values and attributes
that --carry and --attributes do not give, except for addresses.

With --user-key it is that user's or entity's latest transition, whatever the
destination's mode, so a real person may get a message; require still applies.
The exit code is 1 unless the destination accepts the request.`,
		Example: `  usher destinations test reminder --carry '{"cart": [{"name": "Hat"}]}'
  usher destinations test reminder --user-key u_42 --dry-run`,
		Args: cobra.ExactArgs(1),
		PreRunE: func(*cobra.Command, []string) error {
			flags.options.Data = []byte(flags.data)
			if flags.data != "" && !json.Valid(flags.options.Data) {
				return usagef(`--carry: expected a JSON object, such as '{"total": 12.5}'`)
			}
			if flags.attributes != "" && json.Unmarshal([]byte(flags.attributes), &flags.options.Attributes) != nil {
				return usagef(`--attributes: expected a JSON object, such as '{"email": "ada@example.com"}'`)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&flags.data, "carry", "", "carried values of the invented entry, as a `JSON` object")
	f.StringVar(&flags.attributes, "attributes", "", "attributes of the invented recipient, which formulas read as user, as a `JSON` object")
	f.StringVar(&flags.options.Key, "user-key", "", "send the latest transition of the user or entity `KEY`")
	f.StringVar(&flags.options.Audience, "audience", "", "the transition's `AUDIENCE`, for a destination of all audiences")
	f.StringVar(&flags.options.SendTo, "send-to", "", "on a channel, the test `ADDRESS` to send to (default: its first)")
	f.BoolVar(&flags.options.DryRun, "dry-run", false, "only print the request; needs no secret")
	f.BoolVar(&term.asJSON, "json", false, "print the request and the response as a JSON object")
	return controlCommand(term, cmd, func(ctx context.Context, svc *control.Service, args []string) error {
		return flags.test(ctx, term, svc, args[0])
	})
}

func (f *destinationsTestFlags) test(ctx context.Context, term *terminal, svc *control.Service, name string) (err error) {
	var result *destination.TestResult
	if f.options.DryRun {
		result, err = destinationService(term, svc).Test(ctx, cliActor(), name, &f.options)
	} else {
		command := destination.TestCommand{Command: destination.Command{Name: name, By: cliActor().Name}, TestOptions: f.options}
		result, err = askNodeOnce[destination.TestResult](ctx, svc.Conn(), destination.SubjectTest, command)
	}
	if err != nil {
		return err
	}
	response := result.Response
	if term.asJSON {
		err = term.object(result)
	} else {
		printRequest(term, &result.Request)
		if response != nil && response.Status != 0 {
			term.print("%d %s", response.Status, http.StatusText(response.Status))
			term.print("%s", response.Body)
		}
	}
	if err == nil && response != nil && response.Outcome != preset.Delivered {
		err = fmt.Errorf("not delivered (%s): %s", response.Outcome, response.Error)
	}
	return err
}

func printRequest(term *terminal, r *outbound.Preview) {
	term.print("%s %s", r.Method, oneLine(r.URL))
	for _, name := range slices.Sorted(maps.Keys(r.Header)) {
		term.print("%s: %s", name, oneLine(r.Header[name]))
	}
	term.print("")
	term.print("%s", oneLine(r.Body))
	term.print("")
}

func newDestinationsReceive(term *terminal) *cobra.Command {
	var address string
	cmd := &cobra.Command{
		Use:   "receive",
		Short: "Run a local receiver that prints its requests",
		Long: `Run a receiver for trying out a destination, until interrupted. It prints each
request and responds 200. Start the node with --destination-allow-private and
the same address.`,
		Example: "  usher destinations receive --address 127.0.0.1:9000",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return receive(cmd.Context(), term, address) },
	}
	cmd.Flags().StringVar(&address, "address", "127.0.0.1:9000", "loopback `ADDRESS` to listen on; port 0 picks a free port")
	return cmd
}

func receive(ctx context.Context, term *terminal, address string) error {
	if !isLocal(address) {
		return usagef("--address %s: expected a loopback address, such as 127.0.0.1:9000", address)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return &remedyError{err, "choose another --address"}
	}
	var printing sync.Mutex
	server := &http.Server{ReadTimeout: 10 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const bodyMax = 4 << 20
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, bodyMax))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		shown := outbound.Preview{Method: r.Method, URL: r.RequestURI, Header: map[string]string{}, Body: string(body)}
		for name := range r.Header {
			shown.Header[name] = r.Header.Get(name)
			if outbound.SecretName(name) {
				shown.Header[name] = outbound.Redacted
			}
		}
		printing.Lock()
		defer printing.Unlock()
		printRequest(term, &shown)
	})}
	term.say("receiving on http://%s", l.Addr())
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(l); ctx.Err() == nil {
		return err
	}
	return endedBySignal(ctx)
}
