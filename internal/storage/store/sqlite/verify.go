package sqlite

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/corruption"
)

// A Verdict is what Verify found in a database that can be opened.
type Verdict struct {
	// Corrected is the number of pages with one flipped bit. Open repairs them.
	Corrected int
	// Unchecked says that checksums are missing or damaged. Open then relies on
	// SQLite's check of the structure, and computes them again.
	Unchecked bool

	pages []uint32          // the checksum of each page in the database file
	fixes map[uint32][]byte // the corrected pages
}

// Verify compares a database that nobody is writing, and its log, with their
// checksums. It changes nothing. Lost changes are an error: they may include a revocation.
func Verify(path string) (v Verdict, err error) {
	sums, err := os.ReadFile(path + SumsSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return v, err
	}
	var salt uint64
	var frames []frame
	if err := stream(path+"-wal", func(r io.Reader) (err error) { salt, frames, err = readLog(r); return err }); err != nil {
		return v, err
	}
	last, ok := parsePosition(sums)
	if v.Unchecked = !ok; !ok {
		sums = nil
	}
	if ok && salt == last.salt && uint32(len(frames)) < last.frames {
		return v, lost(path, last, fmt.Sprintf("only %d of the %d committed frames in %s-wal are readable", len(frames), last.frames, filepath.Base(path)))
	}
	logged := map[uint32][]uint32{}
	for _, f := range frames {
		logged[f.page] = append(logged[f.page], f.sum)
	}
	v.fixes = map[uint32][]byte{}
	err = stream(path, func(r io.Reader) error {
		b := make([]byte, pageSize)
		for page := uint32(1); ; page++ {
			n, err := io.ReadFull(r, b)
			if unlessEnd(err) != nil || n < pageSize && page > last.pages {
				return unlessEnd(err)
			}
			clear(b[n:])
			have := corruption.Checksum(b)
			switch want, known := parseSum(sums, page); {
			case page == 1 && n == 0: // SQLite would delete the log and start afresh
				return lost(path, last, "the file is empty or missing")
			case page == lockPage:
			case !known:
				v.Unchecked = v.Unchecked || logged[page] == nil
			case have == want && n == pageSize, slices.Contains(logged[page], want):
			case n == pageSize && corruption.FixBit(b, want):
				v.fixes[page], have = bytes.Clone(b), want
			default:
				return lost(path, last, fmt.Sprintf("page %d is not what was last committed", page))
			}
			v.pages = append(v.pages, have)
		}
	})
	v.Corrected = len(v.fixes)
	return v, err
}

// lockPage is the page at 1 GiB, which SQLite never writes.
const lockPage = 1<<30/pageSize + 1

// stream gives read a file, which is empty if it does not exist.
func stream(path string, read func(io.Reader) error) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return read(bytes.NewReader(nil))
	}
	if err != nil {
		return err
	}
	defer f.Close()
	return read(bufio.NewReaderSize(f, 256<<10))
}

func lost(path string, last position, how string) error {
	return errs.E(errs.Unavailable, "the database is damaged: %s. Changes of any organisation up to %s may be missing, revocations included. "+
		"Restore a backup of the data folder. To go on with the database as it is, copy the folder, delete %s and start again",
		how, last.at.UTC().Format(time.DateTime+" MST"), filepath.Base(path)+SumsSuffix)
}

// repair writes the corrected pages.
func (v Verdict) repair(path string) error {
	if len(v.fixes) == 0 {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	for page, b := range v.fixes {
		if _, err = f.WriteAt(b, int64(page-1)*pageSize); err != nil {
			break
		}
	}
	return errors.Join(err, f.Sync(), f.Close())
}
