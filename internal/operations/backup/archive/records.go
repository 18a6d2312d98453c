package archive

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// maxField is more than the largest MQTT message.
const maxField = 300 << 20

// Records calls its argument with each record, which is valid only during the call.
type Records = func(add func(key, value []byte) error) error

func appendRecord(b, key, value []byte) []byte {
	b = append(binary.AppendUvarint(b, uint64(len(key))), key...)
	return append(binary.AppendUvarint(b, uint64(len(value))), value...)
}

func readRecords(from io.Reader, add func(key, value []byte) error) error {
	r := bufio.NewReaderSize(from, 64<<10)
	var fields [2][]byte
	for {
		for i := range fields {
			n, err := binary.ReadUvarint(r)
			if i == 0 && errors.Is(err, io.EOF) {
				return nil
			}
			if err != nil || n > maxField {
				return errors.Join(errors.New("a record is malformed"), err)
			}
			fields[i] = slices.Grow(fields[i][:0], int(n))[:n]
			if _, err := io.ReadFull(r, fields[i]); err != nil {
				return err
			}
		}
		if err := add(fields[0], fields[1]); err != nil {
			return err
		}
	}
}

// A Spool is synced to the disk, and freed, in steps. If the system did either for gigabytes at once, each
// commit of the database would have to wait.
const (
	spoolSyncStep = 16 << 20
	spoolFreeStep = 64 << 20
)

// spoolMemory is how much a Spool holds in memory. So most servers can make a backup while their own disk is full.
const spoolMemory = 32 << 20

// A Spool holds records, the first in memory and the rest in a file without a name, which a crash cannot leave behind.
type Spool struct {
	dir    string
	total  int64    // the bytes of all records
	file   *os.File // nil until it is needed
	size   int64    // of file
	synced int64    // size at the last sync
}

// NewSpool returns a Spool that uses the disk of dir.
func NewSpool(dir string) *Spool { return &Spool{dir: dir} }

// Keep reads all records now, and returns them for later.
func (s *Spool) Keep(records Records) (Records, error) {
	var head []byte
	w, start := bufio.NewWriterSize(spoolFile{s}, 64<<10), s.size
	err := records(func(key, value []byte) error {
		record := appendRecord(w.AvailableBuffer(), key, value)
		if s.total += int64(len(record)); s.total <= spoolMemory {
			head = append(head, record...)
			return nil
		}
		_, err := w.Write(record)
		return err
	})
	if err == nil {
		err = w.Flush()
	}
	file, size := s.file, s.size-start
	return func(add func(key, value []byte) error) error {
		return readRecords(io.MultiReader(bytes.NewReader(head), io.NewSectionReader(file, start, size)), add)
	}, err
}

// spoolFile appends to the file of a Spool.
type spoolFile struct{ *Spool }

func (s spoolFile) Write(data []byte) (n int, err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.dir, "spool.*.new"); err != nil {
			return 0, err
		}
		if err := os.Remove(s.file.Name()); err != nil {
			return 0, err
		}
	}
	n, err = s.file.Write(data)
	s.size += int64(n)
	if err != nil {
		return n, fmt.Errorf("the server's own disk needs room for a copy of the database: %w", err)
	}
	if s.size-s.synced < spoolSyncStep {
		return n, nil
	}
	s.synced = s.size
	return n, s.file.Sync()
}

// Close frees the space.
func (s *Spool) Close() error {
	if s.file == nil {
		return nil
	}
	for size := s.size - spoolFreeStep; size > 0; size -= spoolFreeStep {
		if s.file.Truncate(size) != nil || s.file.Sync() != nil {
			break // closing frees the rest
		}
	}
	return s.file.Close()
}
