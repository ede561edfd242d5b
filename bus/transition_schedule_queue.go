package bus

import (
	"slices"

	"github.com/usher-audiences/usher/actors/partition"
)

// fileQueue decides which files of TRANSITIONS have the next turn. The partitions' backpressure bounds it.
type fileQueue struct {
	files []*waitingFile // the longest waiting first
	byID  map[streamFile]*waitingFile
	taken int // files so far
}

// waitingFile is a file and the users who wait for it, of whom there is at least one.
type waitingFile struct {
	id    streamFile
	turn  partition.Turn // the earliest that any of them has had
	users []*waitingUser
}

func (q *fileQueue) add(id streamFile, u *waitingUser) {
	file := q.byID[id]
	if file == nil {
		file = &waitingFile{id: id, turn: u.turn}
		q.byID[id] = file
		q.files = append(q.files, file)
	}
	file.turn = min(file.turn, u.turn)
	file.users = append(file.users, u)
	u.file = file
}

func (q *fileQueue) remove(u *waitingUser) {
	file := u.file
	file.users = slices.DeleteFunc(file.users, func(other *waitingUser) bool { return other == u })
	if len(file.users) == 0 {
		q.drop(file)
	}
}

func (q *fileQueue) drop(file *waitingFile) {
	delete(q.byID, file.id)
	i := slices.Index(q.files, file)
	q.files = slices.Delete(q.files, i, i+1)
}

// take removes the files of the next turn. A shared turn is taken alone, because it has several files already.
func (q *fileQueue) take(most int) (files []*waitingFile) {
	for len(files) < most && len(q.files) > 0 {
		file := q.next()
		shared := file.id.stream == sharedTurns
		if shared && len(files) > 0 {
			break
		}
		q.drop(file)
		q.taken++
		files = append(files, file)
		if shared {
			break
		}
	}
	return files
}

func (q *fileQueue) next() *waitingFile {
	next := q.files[0]
	if (q.taken+1)%oldestEvery == 0 {
		return next
	}
	for _, file := range q.files {
		if file.passes(next) {
			next = file
		}
	}
	return next
}

// passes reports whether a file goes before one that has waited longer. Among live requests the newest file is first,
// so that a visitor who has paused for some minutes does not wait for all the customers of last year.
func (f *waitingFile) passes(other *waitingFile) bool {
	if f.turn != other.turn {
		return f.turn < other.turn
	}
	return f.turn == partition.LiveTurn && f.id.span > other.id.span
}
