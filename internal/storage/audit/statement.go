package audit

import (
	"strings"

	"golang.org/x/mod/sumdb/note"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// statementHead prevents a statement from being mistaken for a checkpoint, and the other way round.
const statementHead = "keepmq statement: "

// SignStatement signs lines of text, each ending in a newline, with the key of the checkpoints.
func (l *Log) SignStatement(kind, lines string) (string, error) {
	return l.sign(statementHead + kind + "\n" + lines)
}

// OpenStatement returns the lines of a statement that was signed with the given key.
func OpenStatement(signed []byte, kind, verifierKey string) (string, error) {
	v, err := note.NewVerifier(strings.TrimSpace(verifierKey))
	if err != nil {
		return "", errs.E(errs.Invalid, "the verifier key cannot be read; keepmq audit checkpoint prints it")
	}
	if n, err := note.Open(signed, note.VerifierList(v)); err == nil {
		if lines, ok := strings.CutPrefix(n.Text, statementHead+kind+"\n"); ok {
			return lines, nil
		}
	}
	return "", errs.E(errs.Invalid, "the signature is wrong: the %s was changed, or comes from another server", kind)
}
