package logfilter

import "slices"

// Span is a run of sequences, including both ends.
type Span struct{ First, Last uint64 }

// Search returns the parts of a log's span that the verdicts do not rule out, in order. timeOf returns the timestamp of
// the message at a sequence, or 0 if there is none.
//
// A verdict counts only if its filter describes the log as it is now. That is so if the log has the range's last
// message with the same timestamp: a log only loses its tail, so everything before that message is what the filter's
// builder read. That includes the end of the previous range, which the filter names. So one look at the log confirms a
// whole chain of filters, from the newest to the oldest.
func Search(log Span, verdicts []Verdict, timeOf func(seq uint64) (int64, error)) ([]Span, error) {
	log.First = max(log.First, 1)
	if log.Last < log.First {
		return nil, nil
	}
	byNumber := make(map[uint64][]Verdict, len(verdicts))
	for _, v := range verdicts {
		byNumber[v.Number] = append(byNumber[v.Number], v)
	}
	var (
		spans []Span // the newest first
		end   int64  // the timestamp at the end of the current range, or 0 if it is unknown
	)
	for seq := log.Last; seq >= log.First; {
		candidates := byNumber[RangeOf(seq)]
		first, last := Bounds(RangeOf(seq))
		if end == 0 && len(candidates) > 0 {
			var err error
			if end, err = timeOf(last); err != nil {
				return nil, err
			}
		}
		v := verdictFor(candidates, end)
		if v.Match {
			spans = extendDown(spans, Span{First: max(first, log.First), Last: seq})
		}
		end = v.PreviousEnd
		seq = first - 1
	}
	slices.Reverse(spans)
	return spans, nil
}

// verdictFor returns the verdict on the range that ends at a timestamp. Without one, the range matches.
func verdictFor(candidates []Verdict, end int64) Verdict {
	for _, v := range candidates {
		if end != 0 && v.End == end {
			return v
		}
	}
	return Verdict{Match: true}
}

// extendDown adds a span that precedes the others, and joins it to the last one if they touch.
func extendDown(spans []Span, s Span) []Span {
	if n := len(spans); n > 0 && spans[n-1].First == s.Last+1 {
		spans[n-1].First = s.First
		return spans
	}
	return append(spans, s)
}
