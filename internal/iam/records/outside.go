package records

import (
	"strings"
)

// An OutsideProof is how a certificate of an organisation's own authority stands in
// the Credential of an auth.Ref.
type OutsideProof struct {
	Serial string
	KeyID  string // of the authority
	Key    string // the client's, as KeyOf names it
	By     string // the authority
	List   string // its revocation list, if the certificate names one; or byResponder
}

func (p OutsideProof) String() string {
	return strings.Join([]string{"outside", p.Serial, p.KeyID, p.Key, p.By, p.List}, ":")
}

// ParseOutside reads what OutsideProof.String wrote.
func ParseOutside(proof string) (OutsideProof, bool) {
	f := strings.Split(proof, ":")
	if f[0] != "outside" || len(f) != 6 {
		return OutsideProof{}, false
	}
	return OutsideProof{f[1], f[2], f[3], f[4], f[5]}, true
}
