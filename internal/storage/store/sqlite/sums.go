package sqlite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/system"
	"github.com/keepmq/keepmq/internal/storage/corruption"
)

// SQLite has no page checksums, and takes a damaged frame for the end of its log.
// So a file beside the database keeps the checksum of every page's latest version,
// and how far the log was committed:
//
//	header: version 4 | salt 8 | frames 4 | pages 4 | time 8 | checksum 4
//	a page: its checksum 4 | checksum of that and the page number 4
//
// The file is updated after each commit, and synced before each checkpoint. After a
// crash it may therefore lag, but only for pages that are still in the log.
const (
	SumsSuffix  = "-sums"
	sumsVersion = 1
	sumsHeader  = 32
	sumSize     = 8

	checkpointFrames = 1000 // SQLite's own default
)

// A position is the last commit that the checksums cover.
type position struct {
	salt          uint64
	frames, pages uint32
	at            time.Time
}

func (p position) encode() []byte {
	b := be.AppendUint64(be.AppendUint32(nil, sumsVersion), p.salt)
	b = be.AppendUint64(be.AppendUint32(be.AppendUint32(b, p.frames), p.pages), uint64(p.at.UnixMicro()))
	return be.AppendUint32(b, corruption.Checksum(b))
}

func parsePosition(b []byte) (position, bool) {
	if len(b) < sumsHeader || be.Uint32(b) != sumsVersion || be.Uint32(b[28:]) != corruption.Checksum(b[:28]) {
		return position{}, false
	}
	return position{be.Uint64(b[4:]), be.Uint32(b[12:]), be.Uint32(b[16:]), time.UnixMicro(int64(be.Uint64(b[20:])))}, true
}

func sumAt(page uint32) int64 { return sumsHeader + int64(page-1)*sumSize }

func encodeSum(page, sum uint32) []byte {
	b := be.AppendUint32(make([]byte, 0, sumSize), sum)
	return be.AppendUint32(b, corruption.Extend(page, b))
}

// parseSum returns the checksum that the file has for a page.
func parseSum(file []byte, page uint32) (uint32, bool) {
	if sumAt(page)+sumSize > int64(len(file)) {
		return 0, false
	}
	b := file[sumAt(page):]
	return be.Uint32(b), be.Uint32(b[4:]) == corruption.Extend(page, b[:4])
}

// lock keeps other processes from writing until unlock, so that a commit and its
// checksums are one step to them.
func (db *DB) lock(ctx context.Context) error {
	const pause = 2 * time.Millisecond
	for waited := time.Duration(0); waited < turnWait && ctx.Err() == nil; waited += pause {
		if err := system.TryLock(db.sums); !errors.Is(err, syscall.EWOULDBLOCK) {
			return err
		}
		time.Sleep(pause)
	}
	return errs.Wrap(errs.Unavailable, ctx.Err(), advice[codeBusy])
}

func (db *DB) unlock() { _ = system.Unlock(db.sums) }

// follow records the checksums of what was committed since its last call, and
// returns the length of the log in frames.
func (db *DB) follow() (uint32, error) {
	var busy, frames, moved int64
	if err := db.write.QueryRow(`PRAGMA wal_checkpoint(NOOP)`).Scan(&busy, &frames, &moved); err != nil || frames <= 0 {
		return 0, err
	}
	log, err := os.Open(db.path + "-wal")
	if err != nil {
		return 0, err
	}
	defer log.Close()
	b := make([]byte, frameSize)
	if _, err := log.ReadAt(b[:walHeader], 0); err != nil {
		return 0, err
	}
	p := db.followed
	if salt := be.Uint64(b[16:]); salt != p.salt {
		p = position{salt: salt}
	}
	if int64(p.frames) == frames {
		return p.frames, nil
	}
	latest := map[uint32]uint32{}
	for ; int64(p.frames) < frames; p.frames++ {
		if _, err := log.ReadAt(b, walHeader+int64(p.frames)*frameSize); err != nil {
			return 0, err
		}
		f := parseFrame(b)
		latest[f.page], p.pages = f.sum, f.pages
	}
	for page, sum := range latest {
		if _, err := db.sums.WriteAt(encodeSum(page, sum), sumAt(page)); err != nil {
			return 0, err
		}
	}
	p.at = time.Now()
	if _, err := db.sums.WriteAt(p.encode(), 0); err != nil {
		return 0, err
	}
	db.followed = p
	return p.frames, nil
}

// checkpoint moves the log into the database if it has at least that many frames.
func (db *DB) checkpoint(least uint32) error {
	frames, err := db.follow()
	if err != nil || frames < least {
		return err
	}
	if err := db.sums.Sync(); err != nil {
		db.followed = position{} // a second sync may skip what this one has lost, so follow writes it all again
		return err
	}
	_, err = db.write.Exec(`PRAGMA wal_checkpoint(PASSIVE)`)
	return err
}

// adopt starts the checksums from the files as they are, if SQLite finds them sound.
func (db *DB) adopt(ctx context.Context, pages []uint32) error {
	var verdict string
	if err := db.write.QueryRowContext(ctx, `PRAGMA integrity_check(1)`).Scan(&verdict); err != nil {
		return explain(db.path, err)
	}
	if verdict != "ok" {
		return errs.Wrap(errs.Unavailable, fmt.Errorf("%s: %s", db.path, verdict), advice[codeCorrupt])
	}
	file := make([]byte, sumsHeader, sumAt(uint32(len(pages)+1)))
	for i, sum := range pages {
		file = append(file, encodeSum(uint32(i+1), sum)...)
	}
	// The header goes last: it makes the rest count.
	for _, b := range [][]byte{file, position{pages: uint32(len(pages)), at: time.Now()}.encode()} {
		_, err := db.sums.WriteAt(b, 0)
		if err = errors.Join(err, db.sums.Truncate(int64(len(file))), db.sums.Sync()); err != nil {
			return unopened(db.path, err)
		}
	}
	return nil
}
