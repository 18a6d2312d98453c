package dbrepair

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/keepmq/keepmq/internal/storage/corruption"
)

// Logs and manifests are blocks of 32 KiB. A record is split into chunks that
// never cross a block:
//
//	checksum 4 | length 2 | type 1 | logs only: log number 4, sync offset 8 | data
const (
	blockSize  = 32 << 10
	summedFrom = 6 // the checksum covers the type and everything after it
)

// The position of a chunk in its record.
const (
	wholeChunk = iota
	firstChunk
	middleChunk
	lastChunk
)

var le = binary.LittleEndian

// A framing is the chunk format of one file.
type framing struct {
	header int    // bytes
	whole  byte   // the type of a wholeChunk; the other positions follow it
	log    uint32 // the log's number; 0 for a manifest
}

var manifestFraming = framing{header: 7, whole: 1}

func logFraming(number uint64) framing { return framing{header: 19, whole: 9, log: uint32(number)} }

// firstLogFraming has no sync offset: Pebble starts the first log of a store before
// it raises the store's format.
func firstLogFraming(number uint64) framing {
	return framing{header: 11, whole: 5, log: uint32(number)}
}

// trailer returns the bytes that end a cleanly closed log.
func (f framing) trailer() []byte { return le.AppendUint32([]byte{0, 0, 0, 0, 0, 0, 5}, f.log+1) }

// Pebble stores checksums rotated and offset.
const maskDelta = 0xa282ead8

func mask(sum uint32) uint32 { return bits.RotateLeft32(sum, 17) + maskDelta }

// fixBit corrects one flipped bit in data or in its stored checksum.
func fixBit(data, stored []byte) bool {
	have, want := mask(corruption.Checksum(data)), le.Uint32(stored)
	if bits.OnesCount32(have^want) == 1 {
		le.PutUint32(stored, have)
		return true
	}
	return corruption.FixBit(data, bits.RotateLeft32(want-maskDelta, -17))
}

// size returns the size of the valid chunk that b starts with, or 0.
func (f framing) size(b []byte) int {
	if len(b) < f.header || b[6]-f.whole > lastChunk || f.log != 0 && le.Uint32(b[7:]) != f.log {
		return 0
	}
	n := f.header + int(le.Uint16(b[4:]))
	if n > len(b) || le.Uint32(b) != mask(corruption.Checksum(b[summedFrom:n])) {
		return 0
	}
	return n
}

// corrected returns the chunk that b starts with if only one of its bits is wrong.
func (f framing) corrected(b []byte) []byte {
	if len(b) < f.header {
		return nil
	}
	b = bytes.Clone(b)
	length := le.Uint16(b[4:])
	for bit := range 16 {
		le.PutUint16(b[4:], length^1<<bit)
		if n := f.size(b); n > 0 {
			return b[:n]
		}
	}
	le.PutUint16(b[4:], length)
	if n := f.header + int(length); n <= len(b) && fixBit(b[summedFrom:n], b) && f.size(b) > 0 {
		return b[:n]
	}
	return nil
}

// A record is a complete, readable record of a file.
type record struct {
	data       []byte
	start, end int  // in the file; end includes padding
	corrected  bool // a bit in it was wrong
}

// scan returns every readable record of a file. Unreadable bytes show as a gap
// between one record's end and the next one's start.
func (f framing) scan(file []byte) (all []record) {
	var r record
	open, aligned := false, true // r is incomplete; at is a chunk boundary
	for at := 0; at < len(file); {
		blockEnd := at - at%blockSize + blockSize
		rest := file[at:min(blockEnd, len(file))]
		chunk, corrected := rest[:f.size(rest)], false
		if len(chunk) == 0 && aligned {
			chunk, corrected = f.corrected(rest), true
		}
		if aligned = len(chunk) > 0; !aligned {
			open = false
			at++
			continue
		}
		position := chunk[6] - f.whole
		if position <= firstChunk {
			r, open = record{start: at}, true
		}
		if at += len(chunk); blockEnd-at < f.header {
			corrected = corrected || len(bytes.Trim(rest[len(chunk):], "\x00")) > 0
			at = blockEnd
		}
		if !open {
			continue
		}
		r.data, r.end, r.corrected = append(r.data, chunk[f.header:]...), at, r.corrected || corrected
		if position == wholeChunk || position == lastChunk {
			all, open = append(all, r), false
		}
	}
	return all
}

// encode returns a file that holds records.
func (f framing) encode(records []record) (file []byte) {
	for _, r := range records {
		for data, first := r.data, true; first || len(data) > 0; first = false {
			at := len(file)
			n := min(len(data), blockSize-at%blockSize-f.header)
			position := byte(middleChunk)
			switch last := n == len(data); {
			case first && last:
				position = wholeChunk
			case first:
				position = firstChunk
			case last:
				position = lastChunk
			}
			file = append(append(file, make([]byte, f.header)...), data[:n]...)
			data = data[n:]
			le.PutUint16(file[at+4:], uint16(n))
			file[at+6] = f.whole + position
			if f.log != 0 {
				le.PutUint32(file[at+7:], f.log)
			}
			le.PutUint32(file[at:], mask(corruption.Checksum(file[at+summedFrom:])))
			if left := blockSize - len(file)%blockSize; left < f.header {
				file = append(file, make([]byte, left)...)
			}
		}
	}
	if f.log != 0 {
		file = append(file, f.trailer()...)
	}
	return file
}

// unbroken returns the records before the first gap.
func unbroken(all []record) []record {
	end := 0
	for i, r := range all {
		if r.start != end {
			return all[:i]
		}
		end = r.end
	}
	return all
}
