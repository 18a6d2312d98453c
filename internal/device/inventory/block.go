package inventory

import "slices"

// blockSize is how many devices a block has after a split. A block is split at twice that size.
const blockSize = 256

// A block has some neighbouring devices, in the order of compareNames. It is never empty.
type block struct {
	devices []summary
	version uint64 // changes when its devices change; unique among all blocks
	grams   gramFilter
}

func newBlock(devices []summary) *block {
	b := &block{devices: slices.Clone(devices)}
	for i := range devices {
		b.grams.add(devices[i].searched())
	}
	return b
}

// A gramFilter is a Bloom filter, with one hash, of all runs of four bytes in some texts.
// Three would be too few: the serial numbers of one block have nearly all runs of three digits.
type gramFilter [1 << gramBits / 64]uint64

const (
	gramBits   = 14
	gramLength = 4
)

// gramAt returns the bit for the bytes from text[i], by Fibonacci hashing.
func gramAt(text string, i int) (word uint32, bit uint64) {
	gram := uint32(text[i]) | uint32(text[i+1])<<8 | uint32(text[i+2])<<16 | uint32(text[i+3])<<24
	hash := gram * 0x9E3779B1 >> (32 - gramBits)
	return hash / 64, 1 << (hash % 64)
}

func (f *gramFilter) add(text string) {
	for i := 0; i+gramLength <= len(text); i++ {
		word, bit := gramAt(text, i)
		f[word] |= bit
	}
}

// mayContain reports false if one of the terms certainly occurs in none of the texts.
func (f *gramFilter) mayContain(terms []string) bool {
	for _, term := range terms {
		for i := len(term) - gramLength; i >= 0; i-- { // names differ most at their ends
			if word, bit := gramAt(term, i); f[word]&bit == 0 {
				return false
			}
		}
	}
	return true
}
