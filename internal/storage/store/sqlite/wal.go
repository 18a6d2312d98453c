package sqlite

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/keepmq/keepmq/internal/storage/corruption"
)

// The layout of SQLite's write-ahead log: https://www.sqlite.org/fileformat.html#walformat
const (
	pageSize    = 4096
	walHeader   = 32
	frameHeader = 24
	frameSize   = frameHeader + pageSize
	walMagic    = 0x377f0682 // plus 1 if the checksums are big-endian
)

var be = binary.BigEndian

// A frame is one version of a page in the log.
type frame struct {
	page  uint32
	sum   uint32 // of the page
	pages uint32 // the size of the database, in the last frame of a commit; otherwise 0
}

func parseFrame(b []byte) frame {
	return frame{page: be.Uint32(b), pages: be.Uint32(b[4:]), sum: corruption.Checksum(b[frameHeader:])}
}

// readLog returns the log's salt, which changes whenever it starts over, and the
// committed frames that SQLite will recover. Like SQLite, it stops at the first bad one.
func readLog(r io.Reader) (salt uint64, committed []frame, err error) {
	b := make([]byte, frameSize)
	if _, err := io.ReadFull(r, b[:walHeader]); err != nil || be.Uint32(b)&^1 != walMagic {
		return 0, nil, unlessEnd(err)
	}
	order := [...]binary.ByteOrder{binary.LittleEndian, be}[b[3]&1]
	var s0, s1 uint32
	sum := func(p []byte) uint64 {
		for ; len(p) > 0; p = p[8:] {
			s0 += order.Uint32(p) + s1
			s1 += order.Uint32(p[4:]) + s0
		}
		return uint64(s0)<<32 | uint64(s1)
	}
	if sum(b[:24]) != be.Uint64(b[24:]) {
		return 0, nil, nil
	}
	salt = be.Uint64(b[16:])
	for all := []frame(nil); ; {
		if _, err := io.ReadFull(r, b); err != nil {
			return salt, committed, unlessEnd(err)
		}
		f := parseFrame(b)
		sum(b[:8])
		if sum(b[frameHeader:]) != be.Uint64(b[16:]) || be.Uint64(b[8:]) != salt || f.page == 0 {
			return salt, committed, nil
		}
		if all = append(all, f); f.pages != 0 {
			committed = all
		}
	}
}

func unlessEnd(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}
