package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/cluster/node"
	"github.com/usher-audiences/usher/rules"
	"github.com/usher-audiences/usher/rules/membership"
)

// clusterRoutes lets the shop page see and change the cluster. It learns everything but the process IDs as any
// NATS client would.
type clusterRoutes struct {
	cluster *cluster
	nats    *nats.Conn
}

func (c clusterRoutes) mount(mux *http.ServeMux) {
	sameOrigin := http.NewCrossOriginProtection().Handler
	mux.Handle("GET /cluster/visitors/{key}", respondWith(c.placement))
	mux.Handle("POST /cluster/visitors/{key}/stop/{node}", sameOrigin(respondWith(c.failOver)))
	mux.Handle("POST /cluster/nodes", sameOrigin(respondWith(c.addNode)))
}

// placement is the cluster, as seen by one visitor.
type placement struct {
	Partition int         `json:"partition"` // the visitor's
	Nodes     []nodeShare `json:"nodes"`
}

type nodeShare struct {
	Name       string `json:"name"`
	PID        int    `json:"pid,omitempty"` // absent if the node has ended, or the demo did not start it
	Responds   bool   `json:"responds"`
	Partitions []int  `json:"partitions"`
}

func (c clusterRoutes) placement(r *http.Request) (any, error) {
	status, err := node.Status(r.Context(), c.nats)
	if errors.Is(err, node.ErrNobody) { // all were killed from a terminal; the page can still add one
		status, err = new(node.ClusterStatus), nil
	}
	if err != nil {
		return nil, err
	}
	found := placement{Partition: rules.KeyGroup(visitorKey(r), partitions), Nodes: []nodeShare{}}
	pids := c.cluster.pids()
	for i := range status.Members {
		m := &status.Members[i]
		n := nodeShare{Name: m.Name, PID: pids[m.Name], Responds: m.Answers, Partitions: []int{}}
		for p := range status.Partitions {
			if status.Partitions[p].Owner == m.Name {
				n.Partitions = append(n.Partitions, p)
			}
		}
		found.Nodes = append(found.Nodes, n)
	}
	return found, nil
}

// failover is how a visitor's actor survived its node.
type failover struct {
	From string `json:"from"`
	To   string `json:"to"`
	// TookMs is the time from the kill until the actor responded on the other node.
	TookMs int64 `json:"tookMs"`
}

// failOver kills the node that holds a visitor's actor, and waits until the actor responds elsewhere.
func (c clusterRoutes) failOver(r *http.Request) (any, error) {
	key, from := visitorKey(r), r.PathValue("node")
	actor, err := node.Inspect(r.Context(), c.nats, key)
	if err != nil {
		return nil, err
	}
	if actor.Node != from {
		return nil, refusal(fmt.Sprintf("Your actor has moved to %s, so no node was stopped.", actor.Node))
	}
	if err := c.cluster.stop(from); err != nil {
		return nil, err
	}
	killed := time.Now()
	for actor.Node == from { // a process may respond once more before the signal reaches it
		if actor, err = node.Inspect(r.Context(), c.nats, key); err != nil {
			return nil, fmt.Errorf("%s was stopped, and your actor has not responded yet: %w", from, err)
		}
	}
	return failover{From: from, To: actor.Node, TookMs: time.Since(killed).Milliseconds()}, nil
}

// nodeStartMax bounds the start of an added node.
const nodeStartMax = time.Minute

func (c clusterRoutes) addNode(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), nodeStartMax) // a reload keeps the node
	defer cancel()
	name, err := c.cluster.add(ctx)
	return map[string]string{"name": name}, err
}

func visitorKey(r *http.Request) membership.UserKey { return membership.UserKey(r.PathValue("key")) }

// respondWith returns a handler that writes a function's result or error as JSON.
func respondWith(serve func(*http.Request) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		result, err := serve(r)
		switch _, refused := errors.AsType[refusal](err); {
		case refused:
			writeError(w, http.StatusConflict, err.Error())
		case err != nil:
			writeError(w, http.StatusServiceUnavailable, err.Error())
		default:
			writeJSON(w, http.StatusOK, result)
		}
	})
}

func writeError(w http.ResponseWriter, status int, message string) {
	writeJSON(w, status, map[string]string{"message": message})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the page has gone
}

// consoleProxy forwards each request to a running node's console, so that the console keeps its address when
// a node is stopped.
func consoleProxy(c *cluster) http.Handler {
	transport := new(http.Transport)
	unavailable := func(w http.ResponseWriter, _ *http.Request, _ error) {
		writeError(w, http.StatusServiceUnavailable, "The node is not responding.")
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		target := c.console()
		if target == nil {
			unavailable(w, r, nil)
			return
		}
		proxy := httputil.ReverseProxy{
			Transport: transport, ErrorHandler: unavailable,
			ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
			Rewrite: func(p *httputil.ProxyRequest) {
				p.SetURL(target)
				// The console tells local users from others by these, so none may be added or dropped.
				p.Out.Host, p.Out.Header = p.In.Host, p.In.Header.Clone()
			},
		}
		proxy.ServeHTTP(w, r)
	})
}
