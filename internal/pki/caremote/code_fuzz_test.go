package caremote

import (
	"crypto/sha256"
	"testing"
)

// FuzzCode reads codes as people paste them. One that is accepted has its check sum.
func FuzzCode(f *testing.F) {
	code := make([]byte, codeSize-codeSum, codeSize)
	sum := sha256.Sum256(code)
	f.Add(codeText.EncodeToString(append(code, sum[:codeSum]...)))
	f.Add("  5mguh redeo\n")
	f.Fuzz(func(t *testing.T, s string) {
		key, pass, err := parseCode(s)
		if err != nil {
			return
		}
		sum := sha256.Sum256(append(append([]byte(nil), key...), pass...))
		again, pass2, err := parseCode(codeText.EncodeToString(append(append(append([]byte(nil), key...), pass...), sum[:codeSum]...)))
		if err != nil || string(again) != string(key) || string(pass2) != string(pass) {
			t.Errorf("%q is a code of another key or secret than it says: %v", s, err)
		}
	})
}
