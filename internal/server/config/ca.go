package config

// Where the signing keys of the certificate authority can be.
const (
	Sealed = "sealed"
	PKCS11 = "pkcs11"
)

// CA configures the certificate authority.
type CA struct {
	// Listen is where it answers the server, if it is a process of its own.
	Listen string `yaml:"listen"` // address:port
	// Keys is where the keys of new authorities are made: sealed, which is in the
	// database under the master key, or pkcs11, in the token below. Those that are
	// there stay where they are.
	Keys   string `yaml:"keys"`
	PKCS11 Token  `yaml:"pkcs11"`
}

// Token is a hardware security module, a smart card, or what behaves like one.
type Token struct {
	Module  string `yaml:"module"`   // the file of the library that its maker provides
	Token   string `yaml:"token"`    // its name
	PINFile string `yaml:"pin_file"` // a file that only its owner can read, with the PIN of its user
}

// validate reports every mistake in c to fail.
func (c CA) validate(fail func(format string, args ...any)) {
	t := c.PKCS11
	if err := address(c.Listen); err != nil {
		fail("ca.listen: %w", err)
	}
	if c.Keys != Sealed && c.Keys != PKCS11 {
		fail("ca.keys: %q is neither %s nor %s", c.Keys, Sealed, PKCS11)
	}
	if t == (Token{}) && c.Keys != PKCS11 {
		return
	}
	for key, value := range map[string]string{"module": t.Module, "token": t.Token, "pin_file": t.PINFile} {
		if value == "" {
			fail("ca.pkcs11.%s: is missing", key)
		}
	}
	if len(t.Token) > 32 {
		fail("ca.pkcs11.token: the name of a token has at most 32 bytes")
	}
}
