package dbrepair

import (
	"bytes"
	"testing"
)

func FuzzFiles(f *testing.F) {
	e := evidence{at: 9, logs: []syncedLog{{3, 100, 1}}, owners: []lastWrite{{"org", 5}}}
	f.Add(e.append(nil))
	f.Add(logFraming(3).encode([]record{{data: make([]byte, 12)}}))
	f.Add(appendNumbers(nil, tagFirstLog, 2, tagTableWithExtra, 0, 4, 99))
	f.Fuzz(func(t *testing.T, b []byte) {
		parseEvidence(b)
		parseBatch(record{data: b})
		parseLog(syncedLog{number: 3}, b)
		parseManifest([]record{{data: b}})
		file := bytes.Clone(b)
		if _, _, err := rebuild(&blocks{file: bytes.NewReader(file), size: int64(len(file)), fix: file}, Span{}); err != nil {
			t.Error(err)
		}
	})
}

// Any one flipped bit in a log is corrected, also in headers and in padding.
func FuzzFlippedBit(f *testing.F) {
	for at := range uint32(20) {
		f.Add(uint16(blockSize-25), at*8+at%8)
		f.Add(uint16(blockSize-25), (blockSize-10+at)*8)
	}
	f.Fuzz(func(t *testing.T, size uint16, bit uint32) {
		want := []record{{data: bytes.Repeat([]byte{7}, int(size))}, {data: bytes.Repeat([]byte{9}, blockSize)}}
		file := logFraming(3).encode(want)
		file[int(bit/8)%len(file)] ^= 1 << (bit % 8)
		got := unbroken(logFraming(3).scan(file))
		if len(got) != 2 || !bytes.Equal(got[0].data, want[0].data) || !bytes.Equal(got[1].data, want[1].data) {
			t.Errorf("%d records came back, or they differ", len(got))
		}
	})
}
