package terminal

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
)

var outputs = map[string]string{
	"電池が\u3000減る می\u200cشود 👩\u200d🔧\t\n": "電池が\u3000減る می\u200cشود 👩\u200d🔧\t\n",
	"\x1b[31mred":          `\u001b[31mred`,
	"\x1b]52;c;eA==\x07":   `\u001b]52;c;eA==\u0007`,
	"real\rforged\r\n\r":   `real\u000dforged` + "\r\n" + `\u000d`,
	"\u009b2J\x7f\b":       `\u009b2J\u007f\u0008`,
	"\u202egnp\u2066":      `\u202egnp\u2066`,
	"\x9b2J \xe2\x80":      `\x9b2J \xe2\x80`,
	"\U0010ffff \ufffd ok": `\udbff\udfff` + " \ufffd ok",
}

// write sends text through w in pieces of the given size.
func write(t *testing.T, w *Writer, text string, size int) {
	t.Helper()
	for piece := range slices.Chunk([]byte(text), size) {
		if n, err := w.Write(piece); n != len(piece) || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, len(piece), err)
		}
	}
	require.OK(t, w.Flush())
}

func TestTerminalGetsNoControlCodes(t *testing.T) {
	for text, want := range outputs {
		for size := 1; size <= len(text); size++ {
			var screen bytes.Buffer
			write(t, &Writer{w: &screen, isTerminal: true}, text, size)
			if screen.String() != want {
				t.Errorf("%q in pieces of %d: got %q, want %q", text, size, screen.String(), want)
			}
		}
	}
}

func TestPipeGetsEveryByte(t *testing.T) {
	for text := range outputs {
		var pipe bytes.Buffer
		w := NewWriter(&pipe)
		require.OK(t, w.ClearScreen())
		write(t, w, text, 1)
		if pipe.String() != text {
			t.Errorf("%q became %q", text, pipe.String())
		}
	}
}

// encoding/json leaves DEL, C1 and bidi overrides as they are.
func TestJSONKeepsItsMeaning(t *testing.T) {
	const text = "\\\x7f\u009b\u202e\U0010ffff"
	encoded, err := json.Marshal(text)
	require.OK(t, err)
	var decoded string
	if err := json.Unmarshal(Escape(encoded), &decoded); err != nil || decoded != text {
		t.Errorf("%s means %q: %v", Escape(encoded), decoded, err)
	}
}
