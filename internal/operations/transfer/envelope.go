package transfer

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/hpke"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// The secrets of an export are encrypted in two layers. Batches of secrets, each small enough for one request,
// are sealed with AES-GCM under a random key. That key, in the envelope, is encrypted to the receiving server
// with HPKE (RFC 9180). Its context is the organisation's id and a digest of all other files. So the envelope
// opens only on that server, only for that organisation, and only if the export is unchanged.

const (
	secretsFile  = "secrets.txt" // a batch in base64 on each line
	envelopeFile = "secrets.key"

	moveKeyPrefix  = "keepmq-move-"
	moveKeyPurpose = "transfer/move-key/1"
	checksumLength = 4
	batchKeyLength = 32
)

// An ExportEnvelope is what a server needs to open the secrets of an export.
type ExportEnvelope struct {
	Key    string `json:"key" maxLength:"200" doc:"The content of secrets.key."`
	Digest string `json:"digest" maxLength:"64" doc:"The SHA-256 of what sha256sum prints for all other files, sorted by name."`
}

func moveKEM() hpke.KEM { return hpke.DHKEM(ecdh.X25519()) }

// formatMoveKey adds a checksum, so that a typing mistake shows before the export and not after it.
func formatMoveKey(public []byte) string {
	sum := sha256.Sum256(public)
	return moveKeyPrefix + hex.EncodeToString(public) + hex.EncodeToString(sum[:checksumLength])
}

func parseMoveKey(text string) (hpke.PublicKey, error) {
	invalid := errs.E(errs.Invalid, "that is not a whole move key; run keepmq org move-key on the receiving server")
	raw, err := hex.DecodeString(strings.TrimPrefix(text, moveKeyPrefix))
	if err != nil || len(raw) < checksumLength {
		return nil, invalid
	}
	key, err := moveKEM().NewPublicKey(raw[:len(raw)-checksumLength])
	if err != nil || formatMoveKey(key.Bytes()) != text {
		return nil, invalid
	}
	return key, nil
}

func envelopeContext(org, digest string) []byte {
	return []byte("keepmq export 1\x00" + org + "\x00" + digest)
}

// sealEnvelope returns the content of envelopeFile.
func sealEnvelope(moveKey, org, digest string, batchKey []byte) (string, error) {
	recipient, err := parseMoveKey(moveKey)
	if err != nil {
		return "", err
	}
	sealed, err := hpke.Seal(recipient, hpke.HKDFSHA256(), hpke.AES256GCM(), envelopeContext(org, digest), batchKey)
	return base64.StdEncoding.EncodeToString(sealed), err
}

var errSealedSecrets = errs.E(errs.Invalid, "the secrets do not open: they are for another server, or the file was changed. "+
	"Export again for the key that keepmq org move-key shows here, or import with --new-secrets")

// open returns the cipher of the batches. Each seed is that of a move key that the server has, or had before a rotation.
func (e ExportEnvelope) open(seeds [][]byte, org string) (cipher.AEAD, error) {
	sealed, err := base64.StdEncoding.DecodeString(e.Key)
	if err != nil {
		return nil, errSealedSecrets
	}
	for _, seed := range seeds {
		private, err := moveKEM().DeriveKeyPair(seed)
		if err != nil {
			return nil, err
		}
		batchKey, err := hpke.Open(private, hpke.HKDFSHA256(), hpke.AES256GCM(), envelopeContext(org, e.Digest), sealed)
		if err == nil && len(batchKey) == batchKeyLength {
			return batchCipher(batchKey)
		}
	}
	return nil, errSealedSecrets
}

func batchCipher(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// fileHashes has the SHA-256 of each file of an export.
type fileHashes map[string]hash.Hash

// add returns the writer for the content of a file.
func (f fileHashes) add(name string) io.Writer {
	f[name] = sha256.New()
	return f[name]
}

// digest returns ExportEnvelope.Digest.
func (f fileHashes) digest() string {
	var list []byte
	for _, name := range slices.Sorted(maps.Keys(f)) {
		list = fmt.Appendf(list, "%x  %s\n", f[name].Sum(nil), name)
	}
	return fmt.Sprintf("%x", sha256.Sum256(list))
}
