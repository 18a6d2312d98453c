package tokens_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/iam/tokens"
)

func TestTokensAreRandomAndLong(t *testing.T) {
	seen := map[string]bool{}
	var count [256]int
	for range 2000 {
		s := tokens.NewToken().Reveal()
		if len(s) != tokens.TokenLength || seen[s] {
			t.Fatalf("token %q is short or was there before", s)
		}
		seen[s] = true
		for _, c := range []byte(s) {
			count[c]++
		}
	}
	for _, c := range []byte(tokens.Letters) { // 64000 letters, 1032 expected of each
		if count[c] < 800 || count[c] > 1270 {
			t.Errorf("letter %c came %d times in 64000", c, count[c])
		}
	}
}
