package transfer

import (
	"bufio"
	"context"
	"io"
	"io/fs"
	"net/http"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
)

// hasSecrets checks more than the manifest, so that a modified export cannot pose as one without secrets.
func (a *Archive) hasSecrets() bool {
	_, noEnvelope := fs.Stat(a.files, envelopeFile)
	_, noBatches := fs.Stat(a.files, secretsFile)
	return a.Manifest.SecretsFor != "" || noEnvelope == nil || noBatches == nil
}

// envelope reads all files as they are now.
func (a *Archive) envelope() (ExportEnvelope, error) {
	const maxEnvelope = 200
	var key strings.Builder
	hashes := fileHashes{}
	err := fs.WalkDir(a.files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if strings.Contains(name, "\n") { // in the digest, it could stand for two files
			return errSealedSecrets
		}
		f, err := a.files.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		if name == envelopeFile {
			_, err = io.Copy(&key, io.LimitReader(f, maxEnvelope))
		} else {
			_, err = io.Copy(hashes.add(name), f)
		}
		return errs.While(safetext.Line(name, 100), err)
	})
	return ExportEnvelope{Key: key.String(), Digest: hashes.digest()}, err
}

// checkSecrets asks the server to try the envelope, before anything is written.
func (im *importer) checkSecrets(ctx context.Context) error {
	if !im.archive.hasSecrets() || im.options.NewSecrets || im.options.Anonymise {
		return nil
	}
	if im.report.Org != im.archive.Manifest.Org {
		return errs.E(errs.Invalid, "the secrets are for the id %s, which clients connect with; leave out --id, or add --new-secrets", im.archive.Manifest.Org)
	}
	envelope, err := im.archive.envelope()
	if err != nil {
		return err
	}
	request := object{}.With("org", im.report.Org).With("envelope", envelope)
	if err := im.api.Do(ctx, http.MethodPost, "/server/move-key/check", request, nil); err != nil {
		return err
	}
	im.envelope, im.leftOut = &envelope, map[string]bool{}
	return im.Each(secretsLeftOut, func(line object) error {
		im.leftOut[line.Text("holder")] = !line.Is("previous")
		return nil
	})
}

// importSecrets ends the import at a refusal, because only an unfinished import can be repeated.
func (im *importer) importSecrets(ctx context.Context) error {
	if im.envelope == nil {
		return nil
	}
	f, err := im.archive.files.Open(secretsFile)
	if err != nil {
		return err
	}
	defer f.Close()
	batches := bufio.NewScanner(f)
	for batches.Scan() {
		request := object{}.With("envelope", im.envelope).With("batch", batches.Text())
		if err := im.Call(ctx, http.MethodPost, "/import/secrets", request, nil); err != nil {
			return err
		}
	}
	im.count("secrets", im.archive.Manifest.Secrets)
	return batches.Err()
}
