package corruption

import "hash/crc32"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC-32C of b.
func Checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// Extend returns the CRC-32C of some data followed by b, given that of the data.
func Extend(sum uint32, b []byte) uint32 { return crc32.Update(sum, castagnoli, b) }

// FixBit flips the one bit that gives b the checksum want, and reports whether
// there is such a bit. It takes linear time: a CRC is linear, so the difference
// between the two checksums depends only on the bit's distance from the end.
//
// Wider damage passes for a single bit with a probability of len(b) in 2^29.
func FixBit(b []byte, want uint32) bool {
	difference := Checksum(b) ^ want
	effect := uint32(1)
	for bit := int64(len(b))*8 - 1; bit >= 0; bit-- {
		effect = effect>>1 ^ crc32.Castagnoli*(effect&1)
		if effect == difference {
			b[bit/8] ^= 1 << (bit % 8)
			return true
		}
	}
	return false
}
