package opcua

import "math"

const (
	// maxRepublished is how many missing messages are asked for at once.
	maxRepublished = 100
	// provenSkips is how many keep-alives in a row must skip a number before that counts as
	// the server's normal behaviour.
	provenSkips = 3
)

// A sequence follows the numbers of a subscription's messages (Part 4, 5.13.1). A keep-alive
// should have the number of the next message. Some servers give it the last one's instead,
// and some use up a number for it.
type sequence struct {
	next uint32 // the number that should come next; 0 before the first message
	idle bool   // the last message was a keep-alive
	// skips counts the keep-alives in a row that were followed by one number without a message.
	skips int
}

// following returns the number after n, which is never 0.
func following(n uint32) uint32 { return n%math.MaxUint32 + 1 }

// missing returns the numbers of the messages that should have arrived before number, oldest first.
// It reports whether there are more than it returns.
func (s *sequence) missing(number uint32) (wanted []uint32, more bool) {
	if s.next == 0 || number == 0 {
		return nil, false
	}
	if s.idle && number == s.next {
		s.skips = 0
	}
	if int32(number-s.next) <= 0 {
		return nil, false
	}
	for n := s.next; n != number; n = following(n) {
		if len(wanted) == maxRepublished {
			return wanted, true
		}
		wanted = append(wanted, n)
	}
	if s.idle && s.skips >= provenSkips {
		return wanted[1:], false
	}
	return wanted, false
}

// unavailable notes that the server does not have a message in a gap of the given size.
func (s *sequence) unavailable(gap int) {
	if s.idle && gap == 1 {
		s.skips++
	}
}

func (s *sequence) received(number uint32) {
	s.next, s.idle = following(number), false
}

func (s *sequence) keepAlive(number uint32) {
	if s.next == 0 || int32(number-s.next) > 0 {
		s.next = max(number, 1)
	}
	s.idle = true
}

// resumed notes that even the first message may have been lost with a connection.
func (s *sequence) resumed() {
	s.next = max(s.next, 1)
}
