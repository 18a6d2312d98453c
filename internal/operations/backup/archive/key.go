package archive

import (
	"fmt"

	"filippo.io/age"
)

// NewKey makes a key pair for backups. It returns the public half, and the text of the file that a restore needs.
func NewKey() (recipient, file string, err error) {
	pair, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", fmt.Errorf("make a backup key: %w", err)
	}
	recipient = pair.Recipient().String()
	return recipient, fmt.Sprintf("# KeepMQ backup key\n# public key: %s\n%s\n", recipient, pair), nil
}
