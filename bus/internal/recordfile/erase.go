package recordfile

import "errors"

var errOverwritten = errors.New("a record was erased during the read")

// Erase overwrites the unwanted versions of one key, and reads no other record. The key is given by at least the first
// 12 bytes of its HMAC-SHA-256. If the current version is unwanted, all are: a [Withheld] record takes their place, and
// Erase returns the key, which then has a record only if one was stored meanwhile. No compaction or other erasure may be
// running.
//
// Each version links to the one before it, and is replaced by a valid record of the same size. Until [File.Sync] has
// succeeded, a crash may leave any of them as it was, or damaged: delete the file then.
func (f *File) Erase(hash []byte, unwanted func(Record) bool) (key string, withheld bool) {
	slot := digest(hash)
	f.mu.Lock()
	current, found := f.index[slot]
	found = found && f.flush()
	file, end := f.file, f.written
	f.mu.Unlock()
	if !found {
		return "", false
	}
	for link := current.at() + 1; link > 0; {
		at := link - 1
		r, err := newReader(file, at, end, readOne).next()
		if err == nil && r.previous > at {
			err = errDamaged
		}
		if err != nil {
			_ = f.abort(err) // it returns err
			return "", false
		}
		if at == current.at() && unwanted(r) {
			key, withheld = r.Key, true
		}
		if r.Kind != filler && (withheld || unwanted(r)) {
			f.overwrite(slot, at, &r)
		}
		link = r.previous
	}
	return key, withheld
}

// overwrite replaces the version of a key at an offset. A filler keeps the link, for a later erasure of the versions
// before it.
func (f *File) overwrite(slot digest, at int64, r *Record) {
	blank := Record{Kind: filler, Data: make([]byte, r.size()-headerSize), previous: r.previous}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return
	}
	if p, found := f.index[slot]; found && p.at() == at {
		blank.Kind, blank.Seq = Withheld, r.Seq
		delete(f.index, slot)
		f.set(f.slotOf(&blank), p, r.size())
	}
	f.erased++
	if _, err := f.file.WriteAt(blank.appendTo(nil), at); err != nil {
		f.fail(err)
	}
}

func (f *File) erasedCount() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.erased
}

// Sync makes the erasures so far survive a power loss. No compaction may be running.
func (f *File) Sync() error {
	f.mu.Lock()
	file, err := f.file, f.err
	f.mu.Unlock()
	if err != nil {
		return err
	}
	return file.Sync()
}
