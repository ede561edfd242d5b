package rules

import "cmp"

// mark puts a decision into the queue, once, unless it belongs to another scope.
func (e *Evaluator) mark(d decisionIndex) {
	if e.queued[d] {
		return
	}
	if e.set.scopes != nil && e.set.decisions[d].scope != e.scope {
		return
	}
	e.queued[d] = true
	e.queue.push(d)
}

// next removes the first decision in evaluation order from the queue.
func (e *Evaluator) next() decisionIndex {
	first := e.queue.pop()
	e.queued[first] = false
	return first
}

// heap is a binary min-heap.
type heap[T cmp.Ordered] []T

func (h *heap[T]) push(x T) {
	q := append(*h, x)
	for i := len(q) - 1; i > 0; {
		parent := (i - 1) / 2
		if q[parent] <= q[i] {
			break
		}
		q[parent], q[i] = q[i], q[parent]
		i = parent
	}
	*h = q
}

func (h *heap[T]) pop() T {
	q := *h
	first, last := q[0], len(q)-1
	q[0] = q[last]
	q = q[:last]
	for i := 0; ; {
		least := i
		for _, kid := range [2]int{2*i + 1, 2*i + 2} {
			if kid < last && q[kid] < q[least] {
				least = kid
			}
		}
		if least == i {
			break
		}
		q[i], q[least] = q[least], q[i]
		i = least
	}
	*h = q
	return first
}
