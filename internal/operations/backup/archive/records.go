package archive

import (
	"bufio"
	"encoding/binary"
	"errors"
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

// A Spool holds records in a file without a name, which a crash cannot leave behind.
type Spool struct {
	file   *os.File
	size   int64
	synced int64 // size at the last sync
}

// NewSpool makes a Spool on the disk of dir.
func NewSpool(dir string) (*Spool, error) {
	f, err := os.CreateTemp(dir, "spool.*.new")
	if err != nil {
		return nil, err
	}
	return &Spool{file: f}, os.Remove(f.Name())
}

// Keep reads all records now, and returns them for later.
func (s *Spool) Keep(records Records) (Records, error) {
	w, start := bufio.NewWriterSize(s.file, 64<<10), s.size
	err := records(func(key, value []byte) error {
		n, err := w.Write(appendRecord(w.AvailableBuffer(), key, value))
		s.size += int64(n)
		if err != nil || s.size-s.synced < spoolSyncStep {
			return err
		}
		s.synced = s.size
		return s.file.Sync()
	})
	size := s.size - start
	return func(add func(key, value []byte) error) error {
		return readRecords(io.NewSectionReader(s.file, start, size), add)
	}, errors.Join(err, w.Flush())
}

// Close frees the space.
func (s *Spool) Close() error {
	for size := s.size - spoolFreeStep; size > 0; size -= spoolFreeStep {
		if s.file.Truncate(size) != nil || s.file.Sync() != nil {
			break // closing frees the rest
		}
	}
	return s.file.Close()
}
