package ca

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/storage/store/dbtest"
)

// TestRootElsewhere follows the key of the root out of the server, and what it
// signs there back into it.
func TestRootElsewhere(t *testing.T) {
	now := time.Now()
	c := clocked(t, &now)
	want := func(what string, err error, code errs.Code) {
		t.Helper()
		if errs.CodeOf(err) != code {
			t.Errorf("%s: %v, want code %v", what, err, code)
		}
	}
	_, err := c.RequestIssuing(t.Context(), ann)
	want("a request, and the key is here", err, errs.Conflict)
	root, err := c.ExportRoot(t.Context(), ann)
	if err != nil {
		t.Fatal(err)
	}
	proof, err := ProveRoot(root)
	if err != nil {
		t.Fatal(err)
	}
	stranger := clocked(t, &now)
	other, err := stranger.ExportRoot(t.Context(), ann)
	if err != nil {
		t.Fatal(err)
	}
	wrong, err := ProveRoot(other)
	if err != nil {
		t.Fatal(err)
	}
	want("a proof of another root", c.RemoveRootKey(t.Context(), ann, wrong), errs.Invalid)
	want("no proof", c.RemoveRootKey(t.Context(), ann, nil), errs.Invalid)
	if err := c.RemoveRootKey(t.Context(), ann, proof); err != nil {
		t.Fatal(err)
	}
	want("removed twice", c.RemoveRootKey(t.Context(), ann, proof), errs.Conflict)
	want("rotated without the key", c.Rotate(t.Context(), ann, false), errs.Unavailable)
	if _, err := c.ExportRoot(t.Context(), ann); err == nil {
		t.Error("the key is exported that is not here")
	}

	// Everything goes on, also after a restart, and when the next authority is due.
	issueFor(t, c, sensor)
	now = now.Add(issuingLife - issuingMargin/2)
	if c, err = open(t.Context(), c.db, c.ring, c.clock); err != nil {
		t.Fatal(err)
	}
	issueFor(t, c, sensor)
	if all, err := c.Standings(t.Context()); err != nil || len(all) != 2 || all[0].HasKey || !all[1].Due {
		t.Errorf("standings: %+v, %v", all, err)
	}

	first, err := c.RequestIssuing(t.Context(), ann)
	if err != nil {
		t.Fatal(err)
	}
	late, err := SignIssuing(root, first, now)
	if err != nil {
		t.Fatal(err)
	}
	request, err := c.RequestIssuing(t.Context(), ann)
	if err != nil {
		t.Fatal(err)
	}
	want("the certificate of a former request", c.InstallIssuing(t.Context(), ann, late), errs.NotFound)
	for name, text := range map[string][]byte{
		"nothing": nil, "a certificate": c.RootPEM(), "cut off": request[:len(request)/2], "two": append(bytes.Clone(request), first...),
		"damaged":             pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: []byte{0x30, 0}}),
		"not of an authority": pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: issueFor(t, c, sensor)[0].Raw}),
		"of a root":           pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: c.state.Load().roots[0].cert.Raw}),
	} {
		_, err := SignIssuing(root, text, now)
		want("signed: "+name, err, errs.Invalid)
	}
	_, err = SignIssuing(request, request, now)
	want("signed without a root", err, errs.Invalid)
	_, err = SignIssuing(root, request, now.Add(rootLife))
	want("signed after the end", err, errs.Invalid)
	foreign, err := SignIssuing(other, request, now)
	if err != nil {
		t.Fatal(err)
	}
	want("signed by another root", c.InstallIssuing(t.Context(), ann, foreign), errs.Invalid)

	signed, err := SignIssuing(root, request, now)
	if err != nil {
		t.Fatal(err)
	}
	for _, point := range []string{"BEFORE UPDATE ON ca_authority", "BEFORE UPDATE ON ca_certificate", "AFTER INSERT ON audit_event"} {
		dbtest.Break(t, c.db, point)
		if err := c.InstallIssuing(t.Context(), ann, signed); err == nil {
			t.Errorf("%s: installed all the same", point)
		}
		dbtest.Mend(t, c.db)
	}
	before := c.Chain()[0]
	if err := c.InstallIssuing(t.Context(), ann, signed); err != nil {
		t.Fatal(err)
	}
	want("installed twice", c.InstallIssuing(t.Context(), ann, signed), errs.NotFound)
	if c.Chain()[0].Equal(before) {
		t.Error("the server's certificate is of the former authority")
	}
	if err := knows(t, c, c.RootPEM()); err != nil {
		t.Error(err)
	}
	if err := c.VerifyClient(t.Context(), issueFor(t, c, sensor)[:1]); err != nil {
		t.Error(err)
	}
	// A new root has its key here again.
	if err := c.Rotate(t.Context(), ann, true); err != nil {
		t.Fatal(err)
	}
	if err := knows(t, c, c.RootPEM()); err != nil {
		t.Error(err)
	}
}

// FuzzSignIssuing gives the machine of the root's owner any bytes as a request.
// Whatever it signs is an issuing authority in time.
func FuzzSignIssuing(f *testing.F) {
	now := time.Now()
	key := freshKey(f)
	tbs := &x509.Certificate{SerialNumber: newSerial(), NotBefore: now.Add(-time.Hour), NotAfter: now.Add(rootLife), KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true, IsCA: true, MaxPathLen: 1, Subject: authorityName(roleRoot, newSerial())}
	root, err := authority{tbs, key}.sign(reserved{tbs, key.Public()})
	if err != nil {
		f.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		f.Fatal(err)
	}
	exported := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: certBlock, Bytes: root.Raw}), pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: der}))
	tbs.NotAfter = now.Add(issuingLife)
	request, err := authority{tbs, key}.sign(reserved{tbs, key.Public()})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(request.Raw)
	f.Add(root.Raw)
	f.Add([]byte{0x30, 0x80})
	f.Fuzz(func(t *testing.T, der []byte) {
		text, err := SignIssuing(exported, pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: der}), now)
		if err != nil {
			if errs.CodeOf(err) != errs.Invalid {
				t.Fatalf("refused with %v", err)
			}
			return
		}
		block, _ := pem.Decode(text)
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		if !cert.IsCA || cert.MaxPathLen != 1 || len(cert.ExtKeyUsage) != 2 || cert.NotAfter.After(root.NotAfter) || cert.CheckSignatureFrom(root) != nil {
			t.Fatalf("signed %+v", cert)
		}
	})
}
