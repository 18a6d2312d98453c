package transfer

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"

	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// secretsPerBatch is the number of bytes at which a batch of secrets ends. In base64, it fits an ordinary request.
const secretsPerBatch = 32 << 10

// secretsLeftOut is the part that names the holders whose secret cannot move.
const secretsLeftOut = "secrets-left-out"

// MayMove checks that the actor may export an organisation with its secrets, for the server with a move key.
func (e *Exporter) MayMove(ctx context.Context, a iam.Actor, org auth.OrgID, moveKey string) error {
	if err := e.May(ctx, a, org); err != nil {
		return err
	}
	if err := e.Registry.People.MayTakeKeys(ctx, a); err != nil {
		return err
	}
	_, err := parseMoveKey(moveKey)
	return err
}

// writeSecrets runs last, so that secrets that are revoked during a long export are not included.
func (x *export) writeSecrets(ctx context.Context) error {
	x.batchKey = make([]byte, batchKeyLength)
	_, _ = rand.Read(x.batchKey) // never fails
	aead, err := batchCipher(x.batchKey)
	if err != nil {
		return err
	}
	w, err := x.create(secretsFile)
	if err != nil {
		return err
	}
	var batch bytes.Buffer
	flush := func() error {
		defer batch.Reset()
		_, err := fmt.Fprintln(w, base64.StdEncoding.EncodeToString(aead.Seal(nil, nil, batch.Bytes(), nil)))
		return err
	}
	err = x.Registry.Credentials.ExportSecrets(ctx, x.actor, x.id, func(m credentials.Moved) error {
		if !m.Moves() {
			x.leftOut = append(x.leftOut, leftOutSecret{Holder: m.Holder})
			return nil
		}
		if m.PreviousUntil != 0 && m.Previous == nil {
			x.leftOut = append(x.leftOut, leftOutSecret{Holder: m.Holder, Previous: true})
		}
		if batch.Len() >= secretsPerBatch {
			if err := flush(); err != nil {
				return err
			}
		}
		x.manifest.Secrets++
		return json.NewEncoder(&batch).Encode(m)
	})
	if err != nil {
		return err
	}
	if err := flush(); err != nil {
		return err
	}
	return x.writePart(ctx, partNamed(secretsLeftOut))
}

// A leftOutSecret is a line of secretsLeftOut.
type leftOutSecret struct {
	Holder   string `json:"holder"`
	Previous bool   `json:"previous,omitempty"` // only the token from before a rotation stays behind
}

func readLeftOut(_ context.Context, x *export, write func(object) error) error {
	return writeAll(x.leftOut, write)
}

// writeEnvelope must follow all other files.
func (x *export) writeEnvelope() error {
	sealed, err := sealEnvelope(x.manifest.SecretsFor, x.manifest.Org, x.hashes.digest(), x.batchKey)
	if err != nil {
		return err
	}
	w, err := x.create(envelopeFile)
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, sealed)
	return err
}

// CountSecrets returns how many secrets the export in a file carries, and how many it could not.
func CountSecrets(file string) (carried, leftOut int, err error) {
	packed, err := zip.OpenReader(file)
	if err != nil {
		return 0, 0, err
	}
	defer packed.Close()
	a := &Archive{files: packed}
	err = a.readManifest()
	return a.Manifest.Secrets, a.lines(secretsLeftOut), err
}
