package erasure

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/usher-audiences/usher/bus"
)

// WriteList replaces a file with the erasure list, atomically. Only its owner may read it.
func WriteList(path string, list *bus.Erasures) error {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.part")
	if err != nil {
		return err
	}
	if err = errors.Join(json.NewEncoder(file).Encode(list), file.Sync(), file.Close()); err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return nil
}

// ParseList decodes and checks a file from [WriteList]. The error wraps [bus.ErrErasures].
func ParseList(data []byte) (*bus.Erasures, error) {
	list := new(bus.Erasures)
	if err := json.Unmarshal(bytes.TrimPrefix(data, []byte("\ufeff")), list); err != nil {
		return nil, fmt.Errorf("%w: %w", bus.ErrErasures, err)
	}
	if err := list.Check(); err != nil {
		return nil, err
	}
	return list, nil
}
