package backlog

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/usher-audiences/usher/internal/base/parallel"
	"github.com/usher-audiences/usher/internal/broker/leader"
)

// The server knows the file of each record's last message. So a load of few records lists them, and reads only those
// messages: 120 members need at most 120 files, however long the stream or their history is.

const (
	// listedMax bounds the records that a load has the server list. It stores nothing meanwhile.
	listedMax = 50_000
	// messagesPerRead is how many messages a consumer delivers for the cost of one single read.
	messagesPerRead = 4
	// readsPerFile is how many single reads are still cheaper than indexing a file.
	readsPerFile = 50
	// cachedFilesMax bounds the files that many single reads use. They come in no order, so those files must stay in
	// the server's cache together.
	cachedFilesMax = 64
	// readsMax bounds the single reads in flight.
	readsMax = 64
	// sampleLength is how many messages give an estimate of the records.
	sampleLength = 100
	// lengthsMax bounds the requests for a record's length in flight.
	lengthsMax = 8
)

// hasFewRecords reports whether a long history seems to belong to so few records that they are worth listing. The
// sample has the record of each of its first messages. After a failure it reports false, because a scan always works.
func (r *Reader) hasFewRecords(ctx context.Context, sample []string, history uint64) bool {
	if r.CountMembers == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	records, err := r.estimateRecords(ctx, sample, history)
	if err != nil || records > min(r.listedMax, r.readsWorthwhile(history)) {
		return false
	}
	// The oldest records may be those of a few regulars, before a large import. A low count proves nothing, because
	// it leaves out the former members.
	members, err := r.CountMembers(ctx)
	return err == nil && uint64(members) <= r.listedMax
}

// estimateRecords counts each message of a record with 40 transitions as a 40th of a record.
func (r *Reader) estimateRecords(ctx context.Context, sample []string, history uint64) (uint64, error) {
	lengths, err := parallel.Map(len(sample), lengthsMax, func(i int) (uint64, error) {
		info, err := r.store.info(ctx, jetstream.WithSubjectFilter(sample[i])) // reads no file
		if err != nil {
			return 0, err
		}
		return info.State.Subjects[sample[i]], nil
	})
	var records float64
	for _, length := range lengths {
		records += 1 / float64(max(1, length)) // 0 after an erasure
	}
	return uint64(float64(history) * records / float64(len(sample))), err
}

// readsWorthwhile returns how many single reads cost as much as a scan of this many messages.
func (r *Reader) readsWorthwhile(history uint64) uint64 {
	return history/messagesPerRead + r.layout.filesFrom(0)*readsPerFile
}

// readRecords adds the last message of each record. It gives up if a scan of their history turns out to be cheaper.
func (r *Reader) readRecords(ctx context.Context, set *entrySet, history uint64) (complete bool, err error) {
	files := r.layout.filesFrom(0)
	onePull := history <= PullMax && r.layout.isShort(0)
	var pace pacer
	if onePull || !pace.start(ctx, r.store) {
		return false, nil
	}
	records, err := r.listRecords(ctx)
	count := uint64(len(records))
	if err != nil || count > r.readsWorthwhile(history) {
		return false, err
	}
	// Processes that start together share each file if they read in the same order. It is a shuffled one, so that the
	// first reads show how scattered the records are.
	slices.Sort(records)
	rand.New(rand.NewPCG(0, 0)).Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	used := map[uint64]bool{} // by file
	for window := 1; len(records) > 0; {
		if count > files && len(used) > cachedFilesMax {
			return false, nil
		}
		if err := pace.wait(ctx); err != nil {
			return false, err
		}
		batch := records[:min(window, len(records))]
		records = records[len(batch):]
		began, usedBefore := time.Now(), len(used)
		messages, err := r.readBatch(ctx, batch)
		if err != nil {
			return false, err
		}
		for _, m := range messages {
			used[m.Seq/r.layout.perFile] = true
			set.add(&Message{Seq: m.Seq, Subject: m.Subject, Header: m.Header(), Data: m.Data})
		}
		r.progress.set(count-uint64(len(records)), count)
		// Reads go together only while they stay within the files that the server has cached.
		window = min(2*window, readsMax)
		if len(used) > usedBefore {
			window = 1
			pace.finished(began)
		}
	}
	r.seek(r.layout.last)
	return true, nil
}

func (r *Reader) listRecords(ctx context.Context) (records []string, err error) {
	err = r.persist(ctx, func() error {
		info, err := r.store.info(ctx, jetstream.WithSubjectFilter(r.filter))
		if err == nil {
			records = slices.Collect(maps.Keys(info.State.Subjects))
		}
		return err
	})
	return records, err
}

// readBatch calls readLast for several records at once, and omits those without a result.
func (r *Reader) readBatch(ctx context.Context, records []string) (messages []*leader.Message, err error) {
	err = r.persist(ctx, func() (err error) {
		messages, err = parallel.Map(len(records), readsMax, func(i int) (*leader.Message, error) {
			return r.readLast(ctx, records[i])
		})
		return err
	})
	return slices.DeleteFunc(messages, func(m *leader.Message) bool { return m == nil }), err
}

// readLast returns the message that was a record's last at [Open], or nil. If Ann has exited since, that is her entry,
// and [Reader.Follow] passes on the exit.
func (r *Reader) readLast(ctx context.Context, record string) (*leader.Message, error) {
	m, err := r.store.get(ctx, leader.Query{Last: record})
	for m != nil && (m.Seq > r.layout.last || r.bridges(m.Data)) {
		if m.Predecessor() == 0 {
			return nil, nil
		}
		m, err = r.store.get(ctx, leader.Query{Seq: m.Predecessor()})
		if m == nil && err == nil {
			r.overtaken.Store(true)
		}
	}
	return m, err
}
