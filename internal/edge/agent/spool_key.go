package agent

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/keepmq/keepmq/internal/base/textfile"
)

const (
	spoolKeyFile       = "spool.key"        // in the agent's folder, beside the spool
	spoolKeyCredential = "keepmq-spool-key" //nolint:gosec // the name of a systemd credential
	minSpoolKey        = 16
	sealOverhead       = 12 + 16 // AES-GCM's nonce and tag
)

var errSpoolKey = errors.New("no key opens these readings")

// spoolKeys seal the payloads in the spool. The first key seals, and any may open.
type spoolKeys struct {
	keys [][]byte
	// wait reports whether sealing must wait, because an older agent may still take the spool back.
	wait func() bool
}

// loadSpoolKeys returns the key that the operator gave, and the one in the agent's folder. If
// neither exists, it creates a key in the folder.
func loadSpoolKeys(home disk, c Config) (spoolKeys, error) {
	k := spoolKeys{wait: c.OnTrial}
	name := c.SpoolKey
	if dir := os.Getenv("CREDENTIALS_DIRECTORY"); name == "" && dir != "" {
		if _, err := os.Stat(filepath.Join(dir, spoolKeyCredential)); err == nil {
			name = filepath.Join(dir, spoolKeyCredential)
		}
	}
	if name != "" {
		key, err := textfile.ReadText(name)
		if key = bytes.TrimSpace(key); err != nil || len(key) < minSpoolKey {
			return k, &Problem{fmt.Sprintf("the spool's key %s cannot be read, or has fewer than %d characters", name, minSpoolKey),
				"make one with: head -c 32 /dev/urandom | base64", err}
		}
		k.keys = append(k.keys, key)
	}
	own, err := readFile(home, spoolKeyFile, maxPEM)
	if errors.Is(err, fs.ErrNotExist) {
		if name != "" {
			return k, nil
		}
		own = []byte(rand.Text())
		if err := writeAtomic(home, spoolKeyFile, own); err != nil {
			// A full disk must not keep the agent from delivering what it has.
			c.Log.Warn("spool: cannot store its key; new readings are not encrypted until the next start", "err", err)
			return k, nil
		}
	} else if err != nil {
		return k, fmt.Errorf("read %s: %w", spoolKeyFile, err)
	}
	k.keys = append(k.keys, bytes.TrimSpace(own))
	return k, nil
}

// useKeys makes s seal all records that are appended from now on. It refuses keys that do not open the existing records.
func (s *spool) useKeys(k spoolKeys) error {
	for _, g := range s.segments {
		if !g.sealed {
			continue
		}
		k.wait = nil // the agent before this one sealed too
		first, _, err := readSegment(s.disk, g, int64(len(segmentMagic)), g.first, g.last, 1)
		if err != nil {
			return fmt.Errorf("read spool: %w", err) // not a matter of keys, and no reason to delete anything
		}
		if err := k.open(g, first); err != nil {
			return &Problem{"the spool was encrypted with another key",
				"put back " + spoolKeyFile + " or the file of --spool-key; or delete the spool's .seg files, and the readings in them", err}
		}
	}
	s.keys = k
	s.rotate = s.rotate || len(k.keys) > 1 // the key may be new, and a segment has one only
	return nil
}

// sealing reports whether new readings are sealed.
func (k spoolKeys) sealing() bool { return len(k.keys) > 0 && (k.wait == nil || !k.wait()) }

// segmentCipher derives a key for each segment, so that random nonces never run out.
func segmentCipher(key []byte, g segment) cipher.AEAD {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("keepmq spool 1\x00" + g.name()))
	block, _ := aes.NewCipher(mac.Sum(nil)) // the length is right
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// binding returns the additional data that binds a sealed payload to its record.
func (r record) binding() []byte {
	return append(binary.BigEndian.AppendUint64(nil, r.seq), r.source...)
}

// seal returns r as it is stored in g.
func (k spoolKeys) seal(g segment, r record) record {
	if g.sealed {
		r.payload = segmentCipher(k.keys[0], g).Seal(nil, nil, r.payload, r.binding())
	}
	return r
}

// open decrypts the payloads of records from g in place.
func (k spoolKeys) open(g segment, records []record) error {
	if !g.sealed {
		return nil
	}
	for i, r := range records {
		err := errSpoolKey
		for _, key := range k.keys {
			if plain, failed := segmentCipher(key, g).Open(nil, nil, r.payload, r.binding()); failed == nil {
				records[i].payload, err = plain, nil
				break
			}
		}
		if err != nil {
			return fmt.Errorf("%s: %w", g.name(), err)
		}
	}
	return nil
}
