package bus

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/usher-audiences/usher/actors/partition"
	"github.com/usher-audiences/usher/bus/internal/jsclient"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/wire/logfilter"
	"github.com/usher-audiences/usher/rules"
)

// An erasure reads only the ranges of a log that their filters do not rule out (rule 11). A missing filter costs only
// time, so nothing waits for one. They are stored in the definitions' bucket, whose files hold no user's data and are
// not rewritten after erasures:
//
//	filter.<p>.<hour>.<range>
//
// The hour is that of the range's last message, since 1970. A purge of one hour's subjects reads only that hour's files.

var _ partition.FilterBus = (*Bus)(nil)

func filtersStream() string     { return bucketStream(subject.BucketDefinitions) }
func filterPrefix(p int) string { return definitionSubject("filter." + strconv.Itoa(p) + ".") }

// filterCodec returns the codec of p's filters.
func (b *Bus) filterCodec(ctx context.Context, p int) (logfilter.Codec, error) {
	secrets, err := b.ensureSecrets(ctx)
	if err != nil {
		return logfilter.Codec{}, err
	}
	return logfilter.NewCodec(secrets[0], p, rules.EvaluationVersion), nil
}

// StoreFilter builds and stores the filter of a range of p's log, in the background.
func (b *Bus) StoreFilter(p int, s partition.StoreFilter) {
	b.start(func() {
		err := b.storeFilter(b.ctx, p, s.Range)
		if err != nil && b.ctx.Err() == nil && b.logThrottle.allow("store a filter", time.Now()) {
			b.log.Warn("could not store a filter of a log; erasures will read that range instead", "partition", p, "err", err)
		}
	})
}

func (b *Bus) storeFilter(ctx context.Context, p int, r *logfilter.Range) error {
	codec, err := b.filterCodec(ctx, p)
	if err != nil {
		return err
	}
	data, err := codec.Encode(r)
	if err != nil {
		return err
	}
	subj := fmt.Sprintf("%s%d.%d", filterPrefix(p), r.End/int64(time.Hour), r.Number)
	return b.storeWithRetry(ctx, &nats.Msg{Subject: subj, Data: data})
}

// purgeFilters deletes p's filters of the hours that ended before an instant, in Unix nanoseconds.
func (b *Bus) purgeFilters(ctx context.Context, p int, before int64) error {
	subjects, err := b.client.Subjects(ctx, filtersStream(), filterPrefix(p)+">")
	if err != nil {
		return fmt.Errorf("list the filters: %w", err)
	}
	var hours []int64
	for _, subj := range subjects {
		text, _, _ := strings.Cut(strings.TrimPrefix(subj, filterPrefix(p)), ".")
		if hour, err := strconv.ParseInt(text, 10, 64); err == nil && hour < before/int64(time.Hour) {
			hours = append(hours, hour)
		}
	}
	for _, hour := range slices.Compact(hours) { // the subjects are sorted
		if _, err := b.client.Purge(ctx, filtersStream(), fmt.Sprintf("%s%d.*", filterPrefix(p), hour), 0); err != nil {
			return fmt.Errorf("purge the filters: %w", err)
		}
	}
	return nil
}

// logSearch describes some messages of a log.
type logSearch struct {
	terms []logfilter.Term // each of the messages has one of them
	kind  subject.Kind     // of all the messages, or empty
	match func(*nats.Msg, jsclient.Metadata) bool
}

// narrowedSpanMin is the length from which a span is read by a consumer for one kind of message. To create that, the
// server may read half of the log's files.
const narrowedSpanMin = 64 * logfilter.RangeSize

// searchLog returns the sequences of the messages in p's log that match.
func (b *Bus) searchLog(ctx context.Context, p int, s logSearch) (found []uint64, err error) {
	spans, err := b.spansWith(ctx, p, s.terms)
	if err != nil {
		return nil, fmt.Errorf("read the filters: %w", err)
	}
	for _, span := range spans {
		cfg := jsclient.ConsumerConfig{StartSeq: span.First}
		if s.kind != "" && span.Last-span.First >= narrowedSpanMin {
			cfg.Filters = []string{subject.Log(p, s.kind)}
		}
		seqs, err := b.client.Find(jsclient.InBackground(ctx), subject.LogStream(p), cfg, span.Last, s.match)
		if err != nil {
			return nil, err
		}
		found = append(found, seqs...)
	}
	return found, nil
}

// spansWith returns the parts of p's log that may hold one of the terms.
func (b *Bus) spansWith(ctx context.Context, p int, terms []logfilter.Term) ([]logfilter.Span, error) {
	codec, err := b.filterCodec(ctx, p)
	if err != nil {
		return nil, err
	}
	hashes := codec.Hashes(terms)
	var verdicts []logfilter.Verdict
	_, err = b.client.FindAll(jsclient.InBackground(ctx), filtersStream(), []string{filterPrefix(p) + ">"}, func(m *nats.Msg, _ jsclient.Metadata) bool {
		if v, valid := codec.Test(m.Data, hashes); valid {
			verdicts = append(verdicts, v)
		}
		return false
	})
	if err != nil {
		return nil, err
	}
	log, err := b.client.StreamState(ctx, subject.LogStream(p))
	if err != nil {
		return nil, err
	}
	return logfilter.Search(logfilter.Span{First: log.First, Last: log.Last}, verdicts, func(seq uint64) (int64, error) {
		m, err := b.client.Get(ctx, subject.LogStream(p), jsclient.Query{Seq: seq})
		if err != nil || m == nil {
			return 0, err
		}
		return m.Time.UnixNano(), nil
	})
}
