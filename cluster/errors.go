package cluster

import "errors"

// ErrNotLocated is returned when an identity has no address: nobody owns its
// partition, or this member has not joined, or its kind is not offered.
var ErrNotLocated = errors.New("virtual actor not located")

// ErrJoined is returned when a member joins for the second time. One that has
// left comes back as a new member.
var ErrJoined = errors.New("this node has already joined")

// ErrFenced is returned when the membership has been lost: the others take
// this process for gone. It may come back as a new member.
var ErrFenced = errors.New("this node is fenced")

// ErrNameTaken is returned when a live member has the name.
var ErrNameTaken = errors.New("another node has this name")

// ErrEvaluation is returned when the members there decide by another version
// of the rules' evaluation: what one of them has begun the other must not go
// on with.
var ErrEvaluation = errors.New("the nodes run different evaluation versions")

// ErrNoBuckets is returned when the installation has no buckets for a cluster.
var ErrNoBuckets = errors.New("the buckets of members and partitions are missing")

// ErrLeft is returned when this member has left.
var ErrLeft = errors.New("this node has left the cluster")
