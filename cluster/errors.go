package cluster

import "errors"

// ErrNotLocated is returned when an identity has no address: its partition has no owner, this node has not
// joined, or the actor kind is not registered.
var ErrNotLocated = errors.New("virtual actor not located")

// ErrJoined is returned by a second Join. To rejoin, create a new [Member].
var ErrJoined = errors.New("this node has already joined")

// ErrFenced is returned when the membership has been lost, because the other nodes consider this one dead.
// The process may rejoin as a new [Member].
var ErrFenced = errors.New("this node is fenced")

// ErrNameTaken is returned when a live node already has the name.
var ErrNameTaken = errors.New("another node has this name")

// ErrEvaluation is returned when the running nodes have a different evaluation version. Neither version may
// continue the other's work.
var ErrEvaluation = errors.New("the nodes run different evaluation versions")

// ErrNoBuckets is returned when the installation has no buckets for a cluster.
var ErrNoBuckets = errors.New("the buckets of members and partitions are missing")

// ErrLeft is returned after this node has left the cluster.
var ErrLeft = errors.New("this node has left the cluster")
