package operations

import (
	"strings"
)

// rotateKeys rotates the keys of identity, which lends some to broker and history, and those of the
// certificate authority, which has its own.
func (s *separate) rotateKeys() {
	t := s.t
	s.do("key", "rotate", "--org", s.first.Org)
	s.do("key", "rotate")

	rotateCA := []string{"key", "rotate", "--data", s.dir("ca")}
	if out, _ := s.cli(rotateCA...); !strings.Contains(out, "another keepmq is using it") {
		t.Errorf("while the certificate authority runs: %s", out)
	}
	s.processes["ca"].Kill()
	if out := s.do(rotateCA...); !strings.Contains(out, "generation 2") {
		t.Errorf("the keys of the certificate authority: %s", out)
	}
	s.start("ca")

	s.processes["history"].Kill()
	if out, _ := s.cli("key", "rotate"); !strings.Contains(out, "nothing was changed: the history role") {
		t.Errorf("without the history role: %s", out)
	}
	s.start("history")
}
