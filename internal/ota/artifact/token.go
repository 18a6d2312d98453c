package artifact

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/base/secret"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/audit"
	"github.com/keepmq/keepmq/internal/storage/store"
)

const maxTokens = 1000 // of an organisation

// TokenTerms are the limits of a download token.
type TokenTerms struct {
	Label        string    `json:"label,omitempty" doc:"Who or what it is for."`
	Names        string    `json:"names,omitempty" minLength:"1" doc:"Comma-separated patterns, such as firmware or pump-*@2.*; * is all. Required, except with gateway."`
	MaxDownloads int64     `json:"max_downloads,omitempty" doc:"0 or absent: any number."`
	Expires      time.Time `json:"expires,omitzero" doc:"Default: never."`
	Gateway      bool      `json:"gateway,omitempty" doc:"A hawkBit gateway token: it acts for devices, and gets only what rollouts offer them."`
	Group        string    `json:"group,omitempty" minLength:"1" doc:"A gateway token acts only for the devices of this group."`
	DeviceType   string    `json:"device_type,omitempty" minLength:"1" doc:"A gateway token acts only for the devices of this type."`
}

// A DownloadToken lets somebody without an account download artifacts.
type DownloadToken struct {
	ID string `json:"id"`
	TokenTerms
	Downloads int64     `json:"downloads"`
	Created   time.Time `json:"created"`
}

const selectTokens = `SELECT id, label, names, max_downloads, expires_at, gateway, device_group, device_type, downloads, created_at FROM artifact_token WHERE org = $1 `

func (t *DownloadToken) fields() []any {
	return []any{&t.ID, &t.Label, &t.Names, &t.MaxDownloads, store.Time(&t.Expires), &t.Gateway, &t.Group, &t.DeviceType, &t.Downloads, store.Time(&t.Created)}
}

func (t TokenTerms) patterns() []string {
	return strings.Fields(strings.ReplaceAll(cmp.Or(t.Names, "*"), ",", " "))
}

func (t TokenTerms) check(now time.Time) error {
	for _, p := range t.patterns() {
		name, version := Split(strings.ReplaceAll(p, "*", "x"))
		if CheckName("", name) != nil || CheckName("", version) != nil {
			return errs.E(errs.Invalid, "names: %.70q must be NAME or NAME@VERSION, with * for any characters", p)
		}
	}
	switch {
	case !t.Gateway && (t.Names == "" || len(t.patterns()) == 0):
		return errs.E(errs.Invalid, "names must say which files the token opens, such as firmware or pump-*@2.*; for all files, give *")
	case t.MaxDownloads < 0:
		return errs.E(errs.Invalid, "downloads must be 1 or more, or left out")
	case !t.Expires.IsZero() && (!t.Expires.After(now) || t.Expires.Year() > 9000):
		return errs.E(errs.Invalid, "the token must expire in the future and before the year 9000, not at %s", t.Expires.UTC().Format(time.RFC3339))
	}
	if err := checkLine("label", t.Label, 100); err != nil {
		return err
	}
	return checkLine("names", t.Names, 1000)
}

// Covers returns an error if the token is not valid for a version. Latest is accepted only if the
// token covers all versions of the name.
func (t TokenTerms) Covers(name, version string) error {
	if slices.ContainsFunc(t.patterns(), func(p string) bool {
		names, versions, _ := strings.Cut(p, "@")
		sameName, _ := path.Match(names, name)
		sameVersion, _ := path.Match(versions, version)
		return sameName && (versions == "" || versions == "*" || sameVersion && version != Latest)
	}) {
		return nil
	}
	return errs.E(errs.Denied, "this token is only for %s", t.Names)
}

func (s *Service) hash(org auth.OrgID, token secret.String) []byte {
	return s.Ring.MAC("artifact token", []byte(org), []byte(token.Reveal()))
}

// newToken returns 32 characters, the most that Zephyr stores.
func newToken() secret.String { return secret.New("kmqdl_" + rand.Text()) }

// CreateToken makes a token. Only its hash is stored.
func (s *Service) CreateToken(ctx context.Context, a iam.Actor, org auth.OrgID, terms TokenTerms) (DownloadToken, secret.String, error) {
	t := DownloadToken{ID: strings.ToLower(rand.Text()[:10]), TokenTerms: terms, Created: s.Now().UTC()}
	if err := s.May(ctx, a, org, rbac.ArtifactRead); err != nil {
		return t, secret.String{}, err
	}
	if err := terms.check(t.Created); err != nil {
		return t, secret.String{}, err
	}
	if err := s.checkGateway(ctx, a, org, terms); err != nil {
		return t, secret.String{}, err
	}
	token := newToken()
	return t, token, s.change(ctx, a, org, func(tx *store.Tx) error {
		n, err := store.Value[int](ctx, tx, `SELECT COUNT(*) FROM artifact_token WHERE org = $1`, org)
		if err != nil {
			return err
		}
		if n >= maxTokens {
			return errs.E(errs.Conflict, "an organisation may have %d download tokens; delete old ones", maxTokens)
		}
		expires := max(t.Expires.UnixMicro(), 0)
		_, err = tx.ExecContext(ctx, `INSERT INTO artifact_token (org, id, hash, label, names, max_downloads, expires_at, created_at, gateway, device_group, device_type)
			VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)`,
			org, t.ID, s.hash(org, token), t.Label, t.Names, t.MaxDownloads, expires, t.Created.UnixMicro(), t.Gateway, t.Group, t.DeviceType)
		if err != nil {
			return err
		}
		detail := map[string]any{"label": t.Label, "names": t.Names, "downloads": t.MaxDownloads, "expires": t.Expires}
		if t.Gateway {
			detail["gateway"], detail["group"], detail["device_type"] = true, t.Group, t.DeviceType
		}
		return a.Record(ctx, tx, org, "artifact_token.create", t.ID, detail)
	})
}

// Tokens lists the tokens, newest first.
func (s *Service) Tokens(ctx context.Context, a iam.Actor, org auth.OrgID) (all []DownloadToken, err error) {
	if err := s.May(ctx, a, org, rbac.ArtifactRead); err != nil {
		return nil, err
	}
	err = s.view(ctx, org, func(tx *store.Tx) error {
		all, err = store.Collect(ctx, tx, (*DownloadToken).fields, selectTokens+`ORDER BY created_at DESC`, org)
		return err
	})
	return all, err
}

// DeleteToken revokes a token, which also ends its running downloads.
func (s *Service) DeleteToken(ctx context.Context, a iam.Actor, org auth.OrgID, id string) error {
	return s.change(ctx, a, org, func(tx *store.Tx) error {
		storedID := strings.ToLower(safetext.Line(id, 40))
		gone, err := store.Column[string](ctx, tx, `DELETE FROM artifact_token WHERE org = $1 AND id = $2 RETURNING id`, org, storedID)
		if err != nil {
			return err
		}
		if len(gone) == 0 {
			return errs.E(errs.NotFound, "download token %.10q not found; keepmq artifact token list shows the IDs", id)
		}
		return a.Record(ctx, tx, org, "artifact_token.delete", gone[0], nil)
	})
}

// Authenticate returns a plain token that is valid now. Serve checks whether it is used up.
func (s *Service) Authenticate(ctx context.Context, org auth.OrgID, token secret.String, from netip.Addr) (DownloadToken, error) {
	t, err := s.validToken(ctx, org, token, from)
	if err == nil && t.Gateway {
		return DownloadToken{}, errs.E(errs.Denied, "this is a gateway token; send it as GatewayToken below /hawkbit")
	}
	return t, err
}

func (s *Service) validToken(ctx context.Context, org auth.OrgID, token secret.String, from netip.Addr) (t DownloadToken, err error) {
	var found []DownloadToken
	err = s.view(ctx, org, func(tx *store.Tx) error {
		found, err = store.Collect(ctx, tx, (*DownloadToken).fields, selectTokens+`AND hash = $2`, org, s.hash(org, token))
		return err
	})
	if err != nil {
		return t, err
	}
	if len(found) == 0 {
		return t, errs.E(errs.Unauthenticated, "the download token is wrong or was deleted")
	}
	if t = found[0]; !t.Expires.IsZero() && !s.Now().Before(t.Expires) {
		return t, errs.E(errs.Denied, "the download token expired at %s; ask for a new one", t.Expires.Format(time.RFC3339))
	}
	return t, s.Verifier.AdmitLink(ctx, auth.Principal{Org: org, Kind: auth.Anonymous}, from)
}

// Scope says in words what a token is for.
func (t TokenTerms) Scope() string {
	if !t.Gateway {
		return cmp.Or(t.Names, "all")
	}
	devices := "all devices"
	if t.DeviceType != "" {
		devices += " of type " + t.DeviceType
	}
	if t.Group != "" {
		devices += " in group " + t.Group
	}
	return "rollouts to " + devices
}

// Belongings returns how the removal of a member finds and replaces the download tokens that they were shown.
func (s *Service) Belongings() *access.Handler {
	return &access.Handler{Read: rbac.Of(rbac.ArtifactRead), Write: rbac.Of(rbac.ArtifactWrite), ListSeen: s.listSeenTokens, Renew: s.renewToken}
}

func (s *Service) listSeenTokens(ctx context.Context, tx *store.Tx, org auth.OrgID, _ string, owners access.Owners) ([]access.Belonging, error) {
	const inUse = `AND (expires_at = 0 OR expires_at > $2) AND (max_downloads = 0 OR downloads < max_downloads) ORDER BY id`
	all, err := store.Collect(ctx, tx, (*DownloadToken).fields, selectTokens+inUse, org, s.Now().UnixMicro())
	if err != nil || len(all) == 0 {
		return nil, errs.While("list download tokens", err)
	}
	shownTo, err := audit.ActorsByTarget(ctx, tx, org, "artifact_token.create", "artifact_token.rotate")
	if err != nil {
		return nil, err
	}
	var seen []access.Belonging
	for _, t := range all {
		if len(shownTo[t.ID]) == 0 {
			continue
		}
		maker := records.ParseLogged(shownTo[t.ID][0])
		if owners.Has(maker) {
			seen = append(seen, access.Belonging{Kind: "download-token", ID: t.ID, Name: t.Label, Owner: maker, Seen: true,
				SeenBy: owners.MemberOf(maker), Secret: true, InDevices: t.Gateway, Note: "they were shown this token"})
		}
	}
	return seen, nil
}

func (s *Service) renewToken(ctx context.Context, tx *store.Tx, b access.Belonging, e *iam.Effect) (secret.String, error) {
	token := newToken()
	e.Action, e.Target = "artifact_token.rotate", b.ID
	err := store.Exec(ctx, tx, `UPDATE artifact_token SET hash = $3 WHERE org = $1 AND id = $2`, e.Org, b.ID, s.hash(e.Org, token))
	return token, errs.While("replace download token", err)
}

// spend counts one download against a token.
func spend(ctx context.Context, tx *store.Tx, org auth.OrgID, t DownloadToken) error {
	const q = `UPDATE artifact_token SET downloads = downloads + 1 WHERE org = $1 AND id = $2 AND (max_downloads = 0 OR downloads < max_downloads) RETURNING id`
	spent, err := store.Column[string](ctx, tx, q, org, t.ID)
	if err != nil {
		return err
	}
	if len(spent) == 0 {
		return errs.E(errs.Denied, "the download token is used up (%d of %[1]d downloads); ask for a new one", t.MaxDownloads)
	}
	return nil
}
