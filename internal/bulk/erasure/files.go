package erasure

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	utf "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/usher-audiences/usher/bus"
	"github.com/usher-audiences/usher/bus/subject"
)

// idsBytesMax bounds a file of ids.
const idsBytesMax = 64 << 20

// ReadIDs reads one id per line, in UTF-8 or in UTF-16 with a byte order mark. It skips empty
// lines and the space around an id.
func ReadIDs(in io.Reader) ([]string, error) {
	data, err := io.ReadAll(io.LimitReader(transform.NewReader(in, utf.BOMOverride(encoding.Nop.NewDecoder())), idsBytesMax+1))
	if err != nil {
		return nil, err
	}
	if len(data) > idsBytesMax {
		return nil, fmt.Errorf("larger than %d MB: split it", idsBytesMax>>20)
	}
	var ids []string
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data)), "\n") {
		id := strings.TrimSpace(strings.TrimPrefix(line, "\ufeff")) // as where files were concatenated
		if id == "" {
			continue
		}
		if err := checkID(id); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		return nil, errors.New("no id in it")
	}
	return ids, nil
}

// checkID refuses a line that is more likely a row of a table, or misread, than an id.
func checkID(id string) error {
	switch {
	case strings.ContainsRune(id, utf8.RuneError) || strings.ContainsRune(id, 0):
		return errors.New("not UTF-8 text: save the file as UTF-8")
	case strings.ContainsAny(id, `,;"`) || strings.ContainsFunc(id, func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) }):
		return errors.New("want one id per line, without commas, semicolons, quotes or invisible characters; give an id that has them as an argument")
	}
	_, err := subject.Encode(id)
	return err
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
