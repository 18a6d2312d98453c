// Package artifact keeps an organisation's firmware and other files by name and version.
//
// A version means the same bytes for ever, also after it was deleted. Every download
// is logged before its first byte is sent. Package blob stores the files, package tuf
// signs them, and package rollout decides which device gets which.
package artifact

import (
	"cmp"
	"context"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/keepmq/keepmq/internal/base/background"
	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/orgs"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
	"github.com/keepmq/keepmq/internal/notify/alert"
	"github.com/keepmq/keepmq/internal/ota/artifact/blob"
	"github.com/keepmq/keepmq/internal/storage/keyring"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// The states of a version.
const (
	Available   = "available"
	Quarantined = "quarantined"
	Deleted     = "deleted"
)

// Latest stands for the available version that was pushed last.
const Latest = "latest"

const outage errs.Outage = "the artifact store cannot answer now; try again"

var self = iam.Actor{Principal: auth.Principal{Kind: auth.System, ID: "artifact"}}

// A Config is what a Service works with.
type Config struct {
	DB        store.DB
	Ring      *keyring.Ring
	Access    access.Checker
	Devices   *devices.Service
	Orgs      *orgs.Service
	OrgLimits *limits.Service
	Verifier  *verify.Service
	Blobs     *blob.Store
	Alerts    *alert.Service
	Log       *slog.Logger
	Limits    quota.Limits // of the installation
	// MaxTransfers bounds the simultaneous downloads of an organisation. 0: 1,000.
	MaxTransfers int
	// InUse returns the versions that open rollouts need and, with installed, also those
	// that devices run or could go back to.
	InUse func(ctx context.Context, tx *store.Tx, org auth.OrgID, name string, installed bool) ([]string, error)
	// Restored returns when an organisation was last restored from a backup, or the zero time. nil: never.
	Restored func(auth.OrgID) time.Time
	Stop     <-chan struct{}  // closed when the server stops, which ends transfers
	Now      func() time.Time // nil: time.Now
}

// A Service is the artifacts of all organisations. It is safe for concurrent use.
type Service struct {
	Config
	tenants sync.Map // auth.OrgID to *tenant
	writing sync.Map // an upload's ID to the channel that closes when its writer is done
	wake    background.Signal
}

// A tenant is what is kept in memory for an organisation.
type tenant struct {
	uploads, downloads chan struct{} // semaphores
	logging            sync.Mutex    // one write to the log at a time, so that others get their turn

	signing sync.Mutex // guards signed
	signed  signed
}

// New returns a Service, which needs Run.
func New(c Config) *Service {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Restored == nil {
		c.Restored = func(auth.OrgID) time.Time { return time.Time{} }
	}
	c.Devices.AddGroupUse(devices.GroupUse{Noun: "gateway token", Query: `SELECT '' FROM artifact_token WHERE org = $1 AND device_group = $2`})
	return &Service{Config: c, wake: background.NewSignal()}
}

func (s *Service) tenant(org auth.OrgID) *tenant {
	t, ok := s.tenants.Load(org)
	if !ok {
		t, _ = s.tenants.LoadOrStore(org, &tenant{uploads: make(chan struct{}, maxUploads), downloads: make(chan struct{}, cmp.Or(s.MaxTransfers, 1000))})
	}
	return t.(*tenant)
}

// An Artifact is one version of a file. Its JSON is that of the API and of webhooks.
type Artifact struct {
	Org       auth.OrgID `json:"-"`
	Name      string     `json:"name"`
	Version   string     `json:"version"`
	Size      int64      `json:"size"`
	SHA256    string     `json:"sha256"`
	SHA1      string     `json:"-"` // hawkBit's clients need it
	MD5       string     `json:"-"` // Arduino's client needs it
	State     string     `json:"state" enum:"available,quarantined,deleted"`
	Reason    string     `json:"reason,omitempty" doc:"Why it is quarantined."`
	Downloads int64      `json:"downloads"`
	Maker     string     `json:"pushed_by"`
	Created   time.Time  `json:"pushed"`
}

const selectArtifacts = `SELECT org, name, version, size, sha256, sha1, md5, state, reason, downloads, maker, created_at FROM artifact WHERE org = $1 AND `

func (x *Artifact) fields() []any {
	return []any{&x.Org, &x.Name, &x.Version, &x.Size, &x.SHA256, &x.SHA1, &x.MD5, &x.State, &x.Reason, &x.Downloads, &x.Maker, store.Time(&x.Created)}
}

func (x Artifact) String() string { return x.Name + "@" + x.Version }

func (x Artifact) ref() blob.Ref { return blob.Ref{Org: x.Org, SHA256: x.SHA256, Size: x.Size} }

// Split splits NAME@VERSION. A name alone stands for its latest version.
func Split(text string) (name, version string) {
	name, version, _ = strings.Cut(strings.TrimSpace(text), "@")
	return name, cmp.Or(version, Latest)
}

var word = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._+~-]*$`)

// CheckName checks a name or a version. field says which.
func CheckName(field, text string) error {
	if len(text) > 64 || !word.MatchString(text) {
		return errs.E(errs.Invalid, "%s %.70q must start with a letter or digit, and have at most 64 of these and . _ + ~ -", field, text)
	}
	return nil
}

// read returns a version. For a deleted version it returns both the record and an error.
func read(ctx context.Context, tx *store.Tx, org auth.OrgID, name, version string) (x Artifact, err error) {
	if err := CheckName("name", name); err != nil {
		return x, err
	}
	if err := CheckName("version", version); err != nil {
		return x, err
	}
	where, value := `name = $2 AND version = $3`, version
	if version == Latest {
		where, value = `name = $2 AND state = $3 ORDER BY created_at DESC LIMIT 1`, Available
	}
	all, err := store.Collect(ctx, tx, (*Artifact).fields, selectArtifacts+where, org, name, value)
	if err != nil {
		return x, err
	}
	if len(all) == 0 {
		return x, errs.E(errs.NotFound, "artifact %s@%s not found", name, version)
	}
	if x = all[0]; x.State == Deleted {
		err = errs.E(errs.NotFound, "%s was deleted", x)
	}
	return x, err
}

// Usable returns a version that may be downloaded. It checks no permission.
func Usable(ctx context.Context, tx *store.Tx, org auth.OrgID, name, version string) (Artifact, error) {
	x, err := read(ctx, tx, org, name, version)
	if x.State == Quarantined {
		err = errs.E(errs.Conflict, "%s is quarantined: %s", x, x.Reason)
	}
	return x, err
}

// May checks that a has a permission for the whole organisation.
func (s *Service) May(ctx context.Context, a iam.Actor, org auth.OrgID, p rbac.Permission) error {
	_, _, err := s.Devices.Reach(ctx, a, org, p, rbac.WholeOrg)
	return err
}

// mayList checks that the actor may list artifacts. Permission to see all devices is enough for that.
func (s *Service) mayList(ctx context.Context, a iam.Actor, org auth.OrgID) error {
	p := rbac.ArtifactRead
	held, _ := s.Access.Allowed(ctx, a, org) // May reports the error
	for _, other := range []rbac.Permission{rbac.DeviceRead, rbac.ArtifactWrite} {
		if !held.Has(p) && held.Has(other) {
			p = other
		}
	}
	return s.May(ctx, a, org, p)
}

func (s *Service) view(ctx context.Context, org auth.OrgID, fn func(*store.Tx) error) error {
	return outage.Wrap(s.DB.View(store.ForOrg(ctx, string(org)), fn))
}

func (s *Service) update(ctx context.Context, org auth.OrgID, fn func(*store.Tx) error) error {
	return outage.Wrap(s.DB.Update(store.ForOrg(ctx, string(org)), fn))
}

// change is like update, but first checks that the actor has artifact:write.
func (s *Service) change(ctx context.Context, a iam.Actor, org auth.OrgID, fn func(*store.Tx) error) error {
	if err := s.May(ctx, a, org, rbac.ArtifactWrite); err != nil {
		return err
	}
	return s.update(ctx, org, fn)
}

// List returns the versions of one name, or with "" of all, newest first.
func (s *Service) List(ctx context.Context, a iam.Actor, org auth.OrgID, name string) (all []Artifact, err error) {
	if err := s.mayList(ctx, a, org); err != nil {
		return nil, err
	}
	if err := CheckName("name", cmp.Or(name, "all")); err != nil {
		return nil, err
	}
	err = s.view(ctx, org, func(tx *store.Tx) error {
		all, err = store.Collect(ctx, tx, (*Artifact).fields, selectArtifacts+`state <> 'deleted' AND $2 IN ('', name) ORDER BY name, created_at DESC`,
			org, name)
		return err
	})
	return all, err
}

// Get returns one version.
func (s *Service) Get(ctx context.Context, a iam.Actor, org auth.OrgID, name, version string) (x Artifact, err error) {
	if err := s.mayList(ctx, a, org); err != nil {
		return x, err
	}
	err = s.view(ctx, org, func(tx *store.Tx) error {
		x, err = read(ctx, tx, org, name, version)
		return err
	})
	return x, err
}
