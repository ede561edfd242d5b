package erasure

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
	"github.com/usher-audiences/usher/internal/source"
	"github.com/usher-audiences/usher/internal/wire/address"
)

// idsBytesMax bounds a file of ids.
const idsBytesMax = 64 << 20

// ReadIDs reads a file of ids; see [source.IDList]. It skips a header with a warning, and fails
// at any other entry that is more likely misread than an id.
func ReadIDs(ctx context.Context, in io.Reader, column string, warn func(string)) ([]string, error) {
	return readList(ctx, in, "id", column, warn, checkID)
}

// ReadAddresses is [ReadIDs] for e-mail addresses and phone numbers.
func ReadAddresses(ctx context.Context, in io.Reader, column string, warn func(string)) ([]string, error) {
	checked := 0
	return readList(ctx, in, "address", column, warn, func(text string) error {
		checked++
		if checked == 1 && column == "" && IsAddressHeader(text) {
			return source.ErrHeader
		}
		_, err := address.Normalize(text)
		return err
	})
}

// IsAddressHeader reports whether a text is a usual name of a column of addresses.
func IsAddressHeader(text string) bool { return addressHeader.MatchString(text) }

var addressHeader = regexp.MustCompile(`(?i)^(e-?mail|(tele)?phone|mobile)?[ _]?(address|number)?(e?s)?$`)

// readList reads the entries of a file. Its messages call an entry by noun.
func readList(ctx context.Context, in io.Reader, noun, column string, warn func(string), check func(string) error) (ids []string, err error) {
	data, err := io.ReadAll(io.LimitReader(in, idsBytesMax+1))
	if err != nil {
		return nil, err
	}
	if len(data) > idsBytesMax {
		return nil, fmt.Errorf("larger than %d MB: split it", idsBytesMax>>20)
	}
	list := source.IDList{Data: data, Column: column, Check: check, Warn: warn}
	err = list.Read(ctx, func(id source.ID) error {
		switch err := id.Bad; {
		case errors.Is(err, source.ErrHeader):
			warn(fmt.Sprintf("%q is skipped as a header; if it is an %s, give it as an argument", id.Text, noun))
		case errors.Is(err, source.ErrNoKey), errors.Is(err, subject.ErrNoKey):
			return fmt.Errorf("row %d: the %s is empty", id.Row, noun)
		case err != nil:
			return fmt.Errorf("row %d: %w", id.Row, err)
		default:
			ids = append(ids, id.Text)
		}
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case len(ids) == 0:
		return nil, fmt.Errorf("no %s in it", noun)
	}
	return ids, nil
}

func checkID(id string) error {
	if strings.ContainsFunc(id, func(r rune) bool { return unicode.In(r, unicode.Cf, unicode.Zl, unicode.Zp) }) {
		return errors.New("the id has an invisible character; if that is right, give it as an argument")
	}
	return nil
}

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
