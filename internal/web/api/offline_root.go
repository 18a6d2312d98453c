package api

import (
	"bytes"
	"context"
	"fmt"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/storage/audit"
)

func (s *server) offlineRootRoutes(r router) {
	act(r, "/server/authorities/root-key", "export-root-key", "Export the encrypted root key", s.exportRoot)
	end(r, "/server/authorities/root-key/removal", "remove-root-key", "Destroy the server's copy of the root key, given proof of possession", s.removeRootKey)
	act(r, "/server/authorities/request", "request-own-authority", "Create a signing request for the next issuing authority", s.requestAuthority)
	replace(r, "/server/authorities/request", "install-own-authority", "Install the certificate for a signing request", s.installAuthority)
}

// An OfflineRoot is a root whose key can be kept elsewhere.
type OfflineRoot interface {
	ExportRoot(ctx context.Context, by audit.Event) ([]byte, error)
	RemoveRootKey(ctx context.Context, by audit.Event, proof []byte) error
	RequestIssuing(ctx context.Context, by audit.Event) ([]byte, error)
	InstallIssuing(ctx context.Context, by audit.Event, text []byte) error
}

// RootExport says for whom the key of the root is sealed.
type RootExport struct {
	Recipient string `json:"recipient" minLength:"1" maxLength:"256" doc:"An age public key: age1…"`
}

// SealedRoot is the root with its key.
type SealedRoot struct {
	Root string `json:"root" doc:"Certificate and key in PEM, sealed with age."`
}

func (s *server) exportRoot(ctx context.Context, actor iam.Actor, in *struct{ Body RootExport }) (*body[SealedRoot], error) {
	if err := s.registry.People.MayTakeKeys(ctx, actor); err != nil {
		return nil, err
	}
	to, err := age.ParseX25519Recipient(in.Body.Recipient)
	if err != nil {
		return nil, errs.Wrap(errs.Invalid, err, "recipient must be an age public key, as made by age-keygen")
	}
	text, err := s.authorities.ExportRoot(ctx, eventOf(actor))
	if err != nil {
		return nil, err
	}
	defer clear(text)
	var out bytes.Buffer
	lines := armor.NewWriter(&out)
	w, err := age.Encrypt(lines, to)
	if err == nil {
		if _, err = w.Write(text); err == nil {
			err = w.Close()
		}
	}
	if err == nil {
		err = lines.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("seal root: %w", err)
	}
	return &body[SealedRoot]{Body: SealedRoot{Root: out.String()}}, nil
}

// RootProof shows that somebody has the key of the root.
type RootProof struct {
	Proof []byte `json:"proof" minLength:"1" maxLength:"200" doc:"Made with the key: keepmq ca root export does it."`
}

func (s *server) removeRootKey(ctx context.Context, actor iam.Actor, in *struct{ Body RootProof }) error {
	if err := actor.MayAdminister(); err != nil {
		return err
	}
	return s.authorities.RemoveRootKey(ctx, eventOf(actor), in.Body.Proof)
}

// AuthorityText is a request, or a certificate.
type AuthorityText struct {
	PEM string `json:"pem" minLength:"1" maxLength:"16384"`
}

func (s *server) requestAuthority(ctx context.Context, actor iam.Actor, _ *struct{}) (*body[AuthorityText], error) {
	if err := actor.MayAdminister(); err != nil {
		return nil, err
	}
	text, err := s.authorities.RequestIssuing(ctx, eventOf(actor))
	if err != nil {
		return nil, err
	}
	return &body[AuthorityText]{Body: AuthorityText{PEM: string(text)}}, nil
}

func (s *server) installAuthority(ctx context.Context, actor iam.Actor, in *struct{ Body AuthorityText }) (*body[list[OwnAuthority]], error) {
	if err := actor.MayAdminister(); err != nil {
		return nil, err
	}
	if err := s.authorities.InstallIssuing(ctx, eventOf(actor), []byte(in.Body.PEM)); err != nil {
		return nil, err
	}
	return s.listOwnAuthorities(ctx, actor, nil)
}
