package keyring

import (
	"path/filepath"
)

// SealOffline seals with the master key in dir alone, for a file that another process must
// read while the server holds the database.
func SealOffline(dir, purpose string, plaintext []byte) ([]byte, error) {
	master, err := readMaster(filepath.Join(dir, masterName))
	if err != nil {
		return nil, err
	}
	return master.Encrypt(plaintext, []byte("offline "+purpose))
}

// OpenOffline opens what SealOffline sealed.
func OpenOffline(dir, purpose string, sealed []byte) ([]byte, error) {
	master, err := readMaster(filepath.Join(dir, masterName))
	if err != nil {
		return nil, err
	}
	return master.Decrypt(sealed, []byte("offline "+purpose))
}
