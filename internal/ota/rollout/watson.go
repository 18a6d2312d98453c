package rollout

import (
	"cmp"
	"context"
	"crypto/hmac"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/safetext"
	"github.com/keepmq/keepmq/internal/device/mgmt"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/sealed"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// follow judges a device by its request in device management.
func (s *Service) follow(r Rollout, o observation, late bool, now time.Time) Target {
	t, downloading := o.Target, o.asked == mgmt.FirmwareDownload
	switch {
	case o.status == mgmt.Running:
	case downloading && (withdrawn(r, t) || !o.online && late):
		t.fetched = 0 // it installs only when it is told to
		t.postpone(r, now)
	case downloading && o.status == mgmt.Succeeded:
	case downloading && o.status == mgmt.TimedOut:
		s.tryAgain(r, &t, o.message, now)
	case o.status == mgmt.Failed && o.message == mgmt.NoResult: // a power cut explains that
		s.tryAgain(r, &t, o.message, now)
	case o.status == mgmt.TimedOut:
		t.fail(ofSilence, o.message, now)
	default:
		s.takeResult(r, &t, Result{Failed: o.status != mgmt.Succeeded, Reason: o.message}, now)
	}
	return t
}

// FirmwareNamed implements mgmt.Config.FirmwareNamed.
func (s *Service) FirmwareNamed(ctx context.Context, tx *store.Tx, d mgmt.Name, version string, changed bool) error {
	device := auth.Principal{Org: d.Org, Kind: auth.Device, ID: d.Type + ":" + d.ID}
	all, err := selectAssignments(ctx, tx, device, `(t.superseded = FALSE OR t.via = 'watson')`)
	if err != nil {
		return err
	}
	if err := s.takeEarlierSuccess(ctx, tx, all); err != nil {
		return err
	}
	name, err := firmwareArtifact(ctx, tx, d, all, version, changed)
	if err != nil || name == "" {
		return err
	}
	write, err := s.recordEvidence(ctx, tx, evidence{device: device, name: name, version: version, via: Watson})
	if write == nil {
		return err
	}
	return write()
}

// takeEarlierSuccess processes a success that no round has seen yet. Otherwise it would override the device's later reports.
func (s *Service) takeEarlierSuccess(ctx context.Context, tx *store.Tx, all []assignment) error {
	i := slices.IndexFunc(all, func(a assignment) bool { return a.Via == Watson && a.busy() })
	if i < 0 {
		return nil
	}
	a := all[i]
	found, err := s.observe(ctx, tx, a.in, a.State, list{a.Type, []string{a.Device}}.condition)
	if err != nil || len(found) == 0 || found[0].asked != mgmt.FirmwareUpdate || found[0].status != mgmt.Succeeded {
		return err
	}
	return s.save(ctx, tx, a.in, a.Target, s.follow(a.in, found[0], false, s.Now()))
}

// firmwareArtifact returns the artifact that a managed device's fwVersion is about, or "" if that is unknown. It is the one that
// the device gets through device management. For a device that gets none, only a change counts: it may never set the field.
func firmwareArtifact(ctx context.Context, tx *store.Tx, d mgmt.Name, all []assignment, version string, changed bool) (string, error) {
	var sent, included []string
	for _, a := range slices.Backward(all) {
		switch {
		case a.Via == Watson:
			sent = append(sent, a.in.name)
		case !isAgent(a.in.name) && !slices.Contains(included, a.in.name):
			included = append(included, a.in.name)
		}
	}
	if len(sent) == 0 && !changed {
		return "", nil
	}
	having, err := artifactsWithVersion(ctx, tx, d.Org, version)
	if err != nil {
		return "", err
	}
	field, err := readFirmwareField(ctx, tx, d.Org, records.DeviceName{Type: d.Type, ID: d.ID})
	if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(field.runs, field.shows); i >= 0 { // its last version was one of this artifact
		sent = append(sent, field.runs[i].Name)
	}
	for _, name := range slices.Concat(sent, included) {
		if slices.Contains(having, name) {
			return name, nil
		}
	}
	isVersion := numbered.MatchString(version)
	switch {
	case len(having) == 1 && changed:
		return having[0], nil
	case len(having) > 0:
	case len(sent) > 0 && (isVersion || changed):
		return sent[0], nil
	case len(included) == 1 && isVersion:
		return included[0], nil
	}
	return "", nil
}

// A managed is a connected device that can accept a firmware action now.
type managed struct {
	Target
	info  string
	named string // its fwVersion
}

// ready returns such devices: those that have downloaded, and some whose turn it is.
func (s *Service) ready(ctx context.Context, tx *store.Tx, r Rollout) ([]managed, error) {
	query := `SELECT ` + targetColumns + `, d.info, x.named_version FROM rollout_device t` + mgmt.JoinManaged + withConnections + mgmt.JoinRequest + `
		WHERE t.org = $1 AND t.rollout = $2 AND t.state = $3 AND t.superseded = FALSE AND ($5 OR t.reason <> '')
			AND NOT d.disabled AND ` + presence.IsOnline + `
			AND ' ' || x.supports || ' ' LIKE '% firmwareActions %' AND (x.dormant_at = 0 OR x.dormant_at > $6)
			AND ($4 OR t.via = 'watson' AND q.action = 'firmware/download' AND m.status = 0)
			AND ` + mgmt.IsIdle + `
			AND NOT EXISTS (SELECT 1 FROM rollout_device b WHERE b.org = t.org AND b.type = t.type AND b.device = t.device
				AND b.rollout <> t.rollout AND b.state IN ('updating', 'reverting')) AND `
	waiting, busy := Waiting, Updating
	if r.goesBack() {
		waiting, busy = ToRevert, Reverting
	}
	in := func(state string, some span) ([]managed, error) {
		q := iam.Statement{Args: []any{r.org, r.ID, state, state == waiting, r.terms.window.Open(s.Now()), s.Now().Add(time.Minute).UnixMicro(), 2 * chunk}}
		query := query + some.condition(&q) + ` LIMIT $7`
		scan := func(m *managed, row store.Scanner) error {
			return row.Scan(append(m.fields(), sealed.DeviceInfo.Into(&m.info, r.org, &m.Type, &m.Device), &m.named)...)
		}
		return sealed.List(ctx, tx, scan, query, q.Args...)
	}
	downloaded, err := in(busy, span{})
	if err != nil || r.slots <= 0 {
		return downloaded, err
	}
	walk := rotation{r.org, r.ID, waiting, "tell"}
	some, err := s.currentSpan(ctx, tx, r, walk)
	if err != nil {
		return nil, err
	}
	next, err := in(waiting, some)
	if len(next) == 0 {
		s.rotate(walk, some)
	}
	return append(downloaded, next...), err
}

// tell sends firmware/download to managed devices whose turn it is, and firmware/update
// to those that have downloaded.
func (s *Service) tell(ctx context.Context, which Rollout) error {
	return s.ifNeeded(ctx, which.org, func(tx *store.Tx) (writer, error) {
		r, err := read(ctx, tx, which.org, which.ID)
		if err != nil || r.State != Running && r.State != RollingBack || cmp.Or(r.Plan.Via, Watson) != Watson {
			return nil, err
		}
		all, err := s.ready(ctx, tx, r)
		all = slices.DeleteFunc(all, func(m managed) bool { return !s.mayStart(r, m.Target) })
		if len(all) == 0 {
			return nil, err
		}
		return func() error { return s.tellAll(ctx, tx, r, all) }, nil
	})
}

// A batch is the devices that share a request.
type batch struct{ action, version string }

type change struct{ from, to Target }

func (s *Service) tellAll(ctx context.Context, tx *store.Tx, r Rollout, all []managed) error {
	batches := map[batch][]change{}
	for _, m := range all {
		if m.busy() {
			b := batch{mgmt.FirmwareUpdate, m.wanted(r)}
			batches[b] = append(batches[b], change{m.Target, m.Target})
			continue
		}
		from, err := s.withNamedVersion(ctx, tx, r, m)
		if err != nil {
			return err
		}
		if !from.queued() || r.slots <= 0 {
			continue
		}
		hasLeft, err := s.awaitsRelease(ctx, tx, r, from)
		if err != nil {
			return err
		}
		if hasLeft {
			continue
		}
		r.slots--
		to := from
		running := from.Runs
		if from.Previous == "" { // a version that the owner entered is better than none
			running = cmp.Or(running, records.InfoField(m.info, "fwVersion"))
		}
		if err := s.beginTurn(ctx, tx, r, &to, Watson, from.action, running); err != nil {
			return err
		}
		b := batch{mgmt.FirmwareDownload, to.wanted(r)}
		batches[b] = append(batches[b], change{from, to})
	}
	for b, changes := range batches {
		if err := s.request(ctx, tx, r, b, changes); err != nil {
			return err
		}
	}
	return nil
}

// withNamedVersion records a version that a device reported before its artifact was known.
// It returns the device's updated row.
func (s *Service) withNamedVersion(ctx context.Context, tx *store.Tx, r Rollout, m managed) (Target, error) {
	if m.Runs != "" || m.named == "" || r.Plan.Force && alike(m.named, r.version) {
		return m.Target, nil
	}
	fits, err := couldBeVersionOf(ctx, tx, r.org, r.name, m.named)
	if err != nil || !fits {
		return m.Target, err
	}
	device := auth.Principal{Org: r.org, Kind: auth.Device, ID: m.name()}
	write, err := s.recordEvidence(ctx, tx, evidence{device: device, name: r.name, version: m.named, via: Watson, old: true})
	if write == nil {
		return m.Target, err
	}
	if err := write(); err != nil {
		return m.Target, err
	}
	rows, err := s.reconciler(tx, r.org, r.name).wholeStack(ctx, records.DeviceName{Type: m.Type, ID: m.Device})
	if err != nil {
		return m.Target, err
	}
	return rows[rows.indexOf(r.ID)].Target, nil
}

func (s *Service) request(ctx context.Context, tx *store.Tx, r Rollout, b batch, changes []change) error {
	x, err := artifact.Usable(ctx, tx, r.org, r.name, b.version)
	if errs.Message(err) != "" { // quarantined meanwhile
		for _, c := range changes {
			c.to.postpone(r, s.Now())
			if err := s.save(ctx, tx, r, c.from, c.to); err != nil {
				return err
			}
		}
		return nil
	} else if err != nil {
		return err
	}
	n := mgmt.NewRequest{
		Action:        b.action,
		Timeout:       r.terms.timeout,
		AfterDownload: b.action == mgmt.FirmwareUpdate,
		Parameters: []mgmt.Parameter{
			{Name: "name", Value: x.Name},
			{Name: "version", Value: x.Version},
			{Name: "verifier", Value: x.SHA256},
			{Name: "uri", Value: s.URL() + FilePath(x) + mgmt.GrantQuery},
		},
	}
	for _, c := range changes {
		n.Devices = append(n.Devices, records.DeviceName{Type: c.to.Type, ID: c.to.Device})
	}
	request, err := s.Manage.InitiateIn(ctx, tx, self, r.org, n)
	for i := 0; i < len(changes) && err == nil; i++ {
		changes[i].to.request = request.ID
		err = s.save(ctx, tx, r, changes[i].from, changes[i].to)
	}
	return err
}

// FilePath returns the path from which devices download x.
func FilePath(x artifact.Artifact) string {
	return "/ota/" + string(x.Org) + "/files/" + x.Name + "/" + x.Version
}

// Grant implements mgmt.Config.Grant. Watson's devices send no credentials with a
// download, so each gets a link of its own, which ends with its download request.
func (s *Service) Grant(d mgmt.Name, request string) string {
	mac := s.Ring.MAC("firmware link", []byte(d.Org), []byte(d.Type), []byte(d.ID), []byte(request))
	return d.Type + "~" + d.ID + "~" + base64.RawURLEncoding.EncodeToString(mac[:18])
}

// Granted returns the device whose current link has this grant.
func (s *Service) Granted(ctx context.Context, org auth.OrgID, grant string) (auth.Principal, error) {
	typ, rest, _ := strings.Cut(safetext.Line(grant, 200), "~")
	id, _, _ := strings.Cut(rest, "~")
	p, err := s.Identify(ctx, org, typ+":"+id)
	if err != nil {
		return p, err
	}
	return p, s.view(ctx, org, func(tx *store.Tx) error {
		all, err := assignments(ctx, tx, p)
		if err != nil {
			return err
		}
		for _, a := range all {
			if a.busy() && a.Via == Watson && hmac.Equal([]byte(grant), []byte(s.Grant(mgmt.Name{Org: org, Type: typ, ID: id}, a.request))) {
				return nil
			}
		}
		return errs.E(errs.Denied, "this link is wrong or has expired")
	})
}
