package mailqueue

import (
	"strings"

	"github.com/keepmq/keepmq/internal/base/safetext"
)

// maxSaid is how much of what somebody typed is repeated.
const maxSaid = 100

// joiner is a WORD JOINER: it is not to be seen, and ends what programs take for a
// name on the internet.
const joiner = '\u2060'

// Said makes what somebody typed, or a client sent, fit for a letter: it is on one
// line and not long, and no mail program makes a link of it. Otherwise whoever names
// an organisation could have us send letters of theirs.
func Said(s string) string {
	var b strings.Builder
	n := 0
	for _, c := range strings.TrimSpace(s) {
		if n++; n > maxSaid {
			b.WriteRune('…')
			break
		}
		if !safetext.IsText(c) {
			c = '?'
		}
		b.WriteRune(c)
		if strings.ContainsRune(".:/@", c) {
			b.WriteRune(joiner)
		}
	}
	return b.String()
}
