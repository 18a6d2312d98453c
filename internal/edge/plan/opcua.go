package plan

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"
	"time"
)

// OPCUAKeys are the keys that only an OPC UA source has.
type OPCUAKeys struct {
	Security    string `yaml:"security"`
	Fingerprint string `yaml:"fingerprint"`
}

func (s *Source) checkOPCUA(m *mistakes) {
	s.Timeout = cmp.Or(s.Timeout, 10*time.Second)
	m.choice("security", &s.Security, "encrypt", "sign", "none")
	if s.Security == "none" && s.Username+s.Fingerprint != "" {
		m.add("username and fingerprint need security encrypt or sign")
	}
	s.Fingerprint = strings.ToLower(strings.ReplaceAll(s.Fingerprint, ":", ""))
}

// checkNoOPCUAKeys checks a source with another protocol.
func (s *Source) checkNoOPCUAKeys(m *mistakes) {
	if s.OPCUAKeys != (OPCUAKeys{}) {
		m.add("security and fingerprint are only for OPC UA")
	}
}

// checkFingerprint is separate from checkOPCUA, because discovery connects without a fingerprint.
func (s *Source) checkFingerprint(m *mistakes) {
	digest, err := hex.DecodeString(s.Fingerprint)
	if s.Security != "none" && (err != nil || len(digest) != sha256.Size) {
		m.add("fingerprint must be the SHA-256 of the server's certificate; keepmq edge discover shows it")
	}
}

var nodePattern = regexp.MustCompile(`^(ns=\d{1,5};|nsu=[^;]+;)?(i=\d{1,10}|[sgb]=.+)$`)

func (p *Point) checkNode(m *mistakes) {
	if !nodePattern.MatchString(p.Node) {
		m.add("node must be a node ID such as ns=2;s=Speed or ns=2;i=7")
	}
}
