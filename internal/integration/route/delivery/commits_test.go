package delivery

import (
	"math/rand/v2"
	"testing"
	"time"
)

// Wherever a destination goes back to, what is sent again and what is reported cover what it has lost.
func TestRewindAgainstPlainCount(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(66, 2))
	for range 50 {
		log := commitLog{Commits: []commit{{}}}
		offsets := []uint64{0} // by the number of the commit
		offset := uint64(0)
		for range 1 + random.IntN(2*maxCommits) {
			var inputs []Input
			for range 1 + random.IntN(3) {
				offset++
				inputs = append(inputs, Input{Offset: offset, Time: time.Unix(int64(offset), 0)})
			}
			log.add(commit{Offset: offset, Number: uint64(len(offsets)), Delivered: spanOf(inputs), inputs: inputs, size: random.IntN(maxRecent / 100)})
			offsets = append(offsets, offset)
		}
		back := random.IntN(len(offsets))
		lost := log.rewind(offsets[back], uint64(back))
		got, want := lost.Messages+uint64(len(log.resend)), offset-offsets[back]
		if got < want || got > want && !lost.AtMost {
			t.Fatalf("%d are sent again, and gone are %v; want %d together", len(log.resend), lost, want)
		}
		if lost.Messages > 0 && (uint64(lost.From.Unix()) != offset-got+1 || uint64(lost.To.Unix())+1 != log.resend[0].Offset) {
			t.Fatalf("gone are %v, after going back from %d to %d", lost, offset, offsets[back])
		}
		if again := log.rewind(offsets[back], uint64(back)); again.Messages > 0 {
			t.Fatalf("the next connection reports %v again", again)
		}
	}
}
