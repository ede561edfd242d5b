package traitsync

import (
	"errors"
	"os"
	"path/filepath"
	"time"
)

// The first ledger format named its directory after the table or file alone, so several sources could share
// one. A feed without state adopts only the entries of such a directory that describe its own users.

// modTimeSlack covers the coarse clock of file modification times.
const modTimeSlack = 20 * time.Millisecond

// adoption describes the state that a feed adopted.
type adoption struct {
	shape shape
	whole bool // the old directory was this feed's alone, and is removed afterwards
}

// adopt fills an empty ledger from Feed.Legacy and returns the shape that goes with it.
func (r *reading) adopt(l *ledger, found shape) (a adoption, err error) {
	if err := os.Remove(l.path(sentFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return a, err // a dry run leaves the file behind
	}
	info, err := os.Stat(filepath.Join(r.Legacy, shapeFile))
	if errors.Is(err, os.ErrNotExist) {
		return a, nil
	}
	if err != nil {
		return a, err
	}
	old, err := openLedger(r.Legacy)
	if err != nil {
		return a, err
	}
	defer func() { err = errors.Join(err, old.lock.Close()) }()
	before, err := old.shape()
	if err != nil || before.Format != 0 {
		return a, err // a named sync owns it
	}
	var shared, unchanged, total int64
	seed := before.seed()
	err = r.overlap(old, func(_ []byte, s ledgerEntry, p *userRows) error {
		total++
		if p != nil {
			shared++
		}
		if p != nil && p.hash(seed) == s.hash {
			unchanged++
		}
		return nil
	})
	if err != nil {
		return a, err
	}
	sameColumns := len(missingFrom(found.Names, before.Names)) == 0
	a.whole = sameColumns && unchanged > 0 && 2*unchanged >= total && total <= before.Rows[""]
	if !a.whole {
		r.result.Unclaimed = total - shared
	}
	if shared == 0 || !sameColumns {
		return a, nil
	}
	if a.whole {
		a.shape = before
	}
	a.shape.LegacyRun = info.ModTime().Add(modTimeSlack)
	return a, r.copyEntries(old, l, a)
}

func (r *reading) copyEntries(from, to *ledger, a adoption) error {
	next, err := to.rewrite()
	if err != nil {
		return err
	}
	defer next.discard()
	err = r.overlap(from, func(key []byte, s ledgerEntry, p *userRows) error {
		if p != nil || a.whole {
			return next.add(key, s)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return next.commit()
}

// overlap calls each for every entry of a ledger, with the source's rows of that key, or nil.
func (r *reading) overlap(l *ledger, each func(key []byte, s ledgerEntry, p *userRows) error) error {
	entries, err := l.openReader()
	if err != nil {
		return err
	}
	defer entries.close()
	return r.join(entries, func(key []byte, s *ledgerEntry, p *userRows) error {
		if s == nil {
			return nil
		}
		return each(key, *s, p)
	})
}

// removeLedger deletes a ledger's files, and its directory if nothing else is in it.
func removeLedger(dir string) error {
	for _, name := range []string{shapeFile, sentFile, journalFile, lockFile} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	_ = os.Remove(dir) // other files stay
	return nil
}

// legacyTime returns when the last run of the first format ended. For a ledger that is
// opened in place, that is when its shape was last written.
func (l *ledger) legacyTime(s shape) (time.Time, error) {
	if s.Format != 0 || s.Rows == nil || !s.LegacyRun.IsZero() {
		return s.LegacyRun, nil
	}
	info, err := os.Stat(l.path(shapeFile))
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime().Add(modTimeSlack), nil
}
