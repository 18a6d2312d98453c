package opcua

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uapolicy"
)

var errNotAuthentic = errors.New("a message is not signed by the server with the configured fingerprint")

// security is how a channel is protected. Without security, it has only policy and mode.
type security struct {
	policy string
	mode   ua.MessageSecurityMode
	own    *x509.Certificate
	key    *rsa.PrivateKey
	server *x509.Certificate // without its issuers
}

var noSecurity = security{policy: ua.SecurityPolicyURINone, mode: ua.MessageSecurityModeNone}

func (s security) none() bool { return s.mode == ua.MessageSecurityModeNone }

// asymmetric returns a policy's algorithms for the agent's key and the server's certificate.
func (s security) asymmetric(policy string) (*uapolicy.EncryptionAlgorithm, error) {
	if s.none() {
		return uapolicy.Asymmetric(ua.SecurityPolicyURINone, nil, nil)
	}
	public, ok := s.server.PublicKey.(*rsa.PublicKey)
	if !ok {
		return nil, errors.New("the server's certificate has no RSA key")
	}
	return uapolicy.Asymmetric(policy, s.key, public)
}

// A protection signs and encrypts message chunks (Part 6, 6.7.2). Without security, its
// signatures are empty.
type protection struct {
	keys    *uapolicy.EncryptionAlgorithm
	encrypt bool
}

// longKey is the size in bytes above which an RSA key needs two bytes for the padding's size.
const longKey = 256

// seal returns a chunk. It fills in the size in header, which stays unencrypted.
func (p protection) seal(header, body []byte) ([]byte, error) {
	chunk := slices.Concat(header, body)
	size := len(chunk) + p.keys.SignatureLength()
	if p.encrypt {
		sizeBytes := 1
		if p.keys.RemoteSignatureLength() > longKey {
			sizeBytes = 2
		}
		block := p.keys.PlaintextBlockSize()
		content := len(body) + sizeBytes + p.keys.SignatureLength()
		padding := (block - content%block) % block
		chunk = append(chunk, bytes.Repeat([]byte{byte(padding)}, 1+padding)...)
		if sizeBytes == 2 {
			chunk = append(chunk, byte(padding>>8))
		}
		size = len(header) + (content+padding)/block*p.keys.BlockSize()
	}
	binary.LittleEndian.PutUint32(chunk[4:], uint32(size))
	signature, err := p.keys.Signature(chunk)
	if err != nil {
		return nil, err
	}
	chunk = append(chunk, signature...)
	if !p.encrypt {
		return chunk, nil
	}
	encrypted, err := p.keys.Encrypt(chunk[len(header):])
	if err != nil {
		return nil, err
	}
	return append(chunk[:len(header)], encrypted...), nil
}

// unseal verifies a chunk, and returns the bytes after its header. It overwrites chunk.
func (p protection) unseal(chunk []byte, headerSize int) ([]byte, error) {
	if p.encrypt {
		plain, err := p.keys.Decrypt(chunk[headerSize:])
		if err != nil {
			return nil, errNotAuthentic
		}
		chunk = append(chunk[:headerSize], plain...)
	}
	end := len(chunk) - p.keys.RemoteSignatureLength()
	if end < headerSize+2 {
		return nil, errNotAuthentic
	}
	if err := p.keys.VerifySignature(chunk[:end], chunk[end:]); err != nil {
		return nil, errNotAuthentic
	}
	if p.encrypt {
		padding := 1 + int(chunk[end-1])
		if p.keys.SignatureLength() > longKey {
			padding = 2 + int(binary.LittleEndian.Uint16(chunk[end-2:]))
		}
		end -= padding
	}
	if end < headerSize {
		return nil, errMalformed
	}
	return chunk[headerSize:end], nil
}
